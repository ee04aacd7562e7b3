package allocate

import (
	"fmt"
	"net/netip"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// EnsureIngress creates the network that carries published ports between nodes,
// unless it exists. c may hold newer settings than snap.
func (a Allocator) EnsureIngress(snap *state.Snapshot, c *state.Cluster, now int64) ([]state.Change, error) {
	if n := snap.Network(stack.IngressNetwork); n != nil && n.Name == stack.IngressNetwork {
		if n.Driver == "overlay" && n.Network.Stack == "" {
			return nil, nil
		}
		return nil, fmt.Errorf("a network of the name %s exists, which the cluster needs for itself: remove it (dhow network rm %s): %w", n.Name, n.Name, runtime.ErrConflict)
	}
	if a.Subnets == nil {
		return nil, nil
	}
	used := Used(snap)
	rec, err := a.newRecord(stack.Network{Name: stack.IngressNetwork, Driver: "overlay", EnableIPv6: true}, c, used, constraints(snap, c, used), now)
	if err != nil {
		return nil, err
	}
	return []state.Change{{Network: rec}}, nil
}

// MoveIngress gives the ingress network new ranges if they overlap those of a node,
// which may have joined later. The move is safe because no container has an address
// in that network. If no other range is free, nothing changes.
func (a Allocator) MoveIngress(snap *state.Snapshot, node *stack.Node) []state.Change {
	old := snap.Network(stack.IngressNetwork)
	if old == nil || old.Name != stack.IngressNetwork || !view.IsIngress(old) || a.Subnets == nil || len(old.Asked.Subnets) > 0 || !overlaps(old.Network, node.Ranges) {
		return nil
	}
	rec := *old
	rec.Network = old.Asked
	rec.Network.ID, rec.Network.Created, rec.Network.VNI = old.Network.ID, old.Network.Created, old.Network.VNI
	used := Used(snap)
	limits := constraints(snap, snap.Cluster(), used)
	if limits.Nodes == nil {
		limits.Nodes = map[string][]string{}
	}
	limits.Nodes[node.DisplayName()] = node.Ranges
	if err := a.assign(&rec.Network, snap.Cluster(), used, limits); err != nil {
		a.Log.Error("a node uses addresses of the ingress network itself, and there are no others: published ports do not reach tasks over it", "node", node.ID, "error", err)
		return nil
	}
	a.Log.Info("the ingress network gets other addresses: a node uses those that it had", "node", node.ID, "old", old.Subnets, "new", rec.Subnets)
	return []state.Change{{Network: &rec}}
}

func overlaps(n stack.Network, ranges []string) bool {
	_, _, ok := view.Overlap(n, ranges, true)
	return ok
}

// ingressSubnet returns the IPv4 subnet of the ingress network, or the zero Prefix.
func ingressSubnet(snap *state.Snapshot) netip.Prefix {
	if n := snap.Network(stack.IngressNetwork); n != nil && n.Name == stack.IngressNetwork {
		for _, s := range n.Subnets {
			if p, err := netip.ParsePrefix(s.CIDR); err == nil && p.Addr().Is4() {
				return p
			}
		}
	}
	return netip.Prefix{}
}
