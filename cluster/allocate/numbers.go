package allocate

import (
	"fmt"
	"net/netip"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// MinVNI is the first VNI unless the cluster configures a range. MaxVNI is the
// highest that VXLAN allows.
const (
	MinVNI = state.DefaultVNIFirst
	MaxVNI = 1<<24 - 1
)

func vniRange(c *state.Cluster) (first, last int) {
	first, last = state.DefaultVNIFirst, MaxVNI
	if c != nil && c.Settings.VNIFirst > 0 {
		first = c.Settings.VNIFirst
	}
	if c != nil && c.Settings.VNILast > 0 {
		last = c.Settings.VNILast
	}
	return first, last
}

// pickVNI returns the next VNI after the one allocated last, and wraps around to the
// lowest free one. It delays reuse because a removed network may live on in a
// partitioned node, where it must not merge with a new one.
func pickVNI(c *state.Cluster, used []stack.Network) (int, error) {
	taken := make(map[int]bool, len(used))
	for _, n := range used {
		taken[n.VNI] = true
	}
	first, last := vniRange(c)
	if c != nil && c.LastVNI >= first {
		for vni := c.LastVNI + 1; vni <= last; vni++ {
			if !taken[vni] {
				return vni, nil
			}
		}
	}
	for vni := first; vni <= last; vni++ {
		if !taken[vni] {
			return vni, nil
		}
	}
	return 0, fmt.Errorf("the identifiers %d to %d are all taken by networks: remove some, or widen the range (dhow swarm update --vni-range): %w", first, last, runtime.ErrConflict)
}

// MaxNumber is the highest node number. Packet marks have twelve bits for it, so a
// higher number would be taken for another node.
const MaxNumber = 1<<12 - 1

// NodeNumber returns a free number for a new node.
func NodeNumber(snap *state.Snapshot) (int, error) {
	return pickNumber(snap.Cluster(), snap.Nodes(), ingressSubnet(snap))
}

// pickNumber prefers a number that was never used, so that leftovers of a removed
// node are not attributed to a new one. The number must also fit into mesh.
func pickNumber(c *state.Cluster, nodes []*stack.Node, mesh netip.Prefix) (int, error) {
	last := MaxNumber
	if mesh.IsValid() && mesh.Bits() >= 16 {
		last = min(last, 1<<(32-mesh.Bits())-2)
	}
	taken, highest := map[int]bool{}, 0
	if c != nil {
		highest = c.LastNumber
	}
	for _, n := range nodes {
		taken[n.Number] = true
		highest = max(highest, n.Number)
	}
	if highest < last {
		return highest + 1, nil
	}
	for i := 1; i <= last; i++ {
		if !taken[i] {
			return i, nil
		}
	}
	return 0, fmt.Errorf("the numbers 1 to %d are all taken by nodes: the ingress network %s has no address for another one: remove nodes that are gone (dhow node rm), or begin with a larger range (dhow swarm init --default-addr-pool 10.0.0.0/8): %w",
		last, mesh, runtime.ErrConflict)
}

// UpgradeNodes numbers the nodes that an older release stored without a number.
func (a Allocator) UpgradeNodes(snap *state.Snapshot) (changes []state.Change) {
	nodes := snap.Nodes()
	for i, old := range nodes {
		if old.Number != 0 {
			continue
		}
		n := *old
		var err error
		if n.Number, err = pickNumber(snap.Cluster(), nodes, ingressSubnet(snap)); err != nil {
			a.Log.Error("node without a number: ports of the cluster do not reach tasks over it", "node", n.ID, "error", err)
			continue
		}
		nodes[i] = &n
		changes = append(changes, state.Change{Node: &n})
	}
	return changes
}
