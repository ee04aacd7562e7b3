package allocate

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// SubnetPicker chooses address ranges for a network.
type SubnetPicker interface {
	// Pick validates the subnets that want names, or chooses free ones. It also
	// chooses free ranges for the virtual addresses of services.
	Pick(want stack.Network, limits Constraints) (Ranges, error)
}

// Constraints say where a network's ranges come from and what they must not overlap.
type Constraints struct {
	Networks []stack.Network
	Nodes    map[string][]string // CIDRs that the nodes use themselves, by node name
	Pools    []string            // the cluster's pools, such as "10.20.0.0/16"; empty: the machine's
	Size     int                 // prefix length of the subnets taken from Pools; 0: 24
	Seed     string              // seed of the cluster's IPv6 range; empty: the machine's
}

// Ranges are the address ranges of a network.
type Ranges struct {
	Subnets []stack.Subnet // with gateways
	Virtual []string       // one per family, outside Subnets; empty unless the network spans nodes
}

// Allocator creates the records of networks.
type Allocator struct {
	Subnets SubnetPicker // nil: networks must name their subnets
	NewID   func() string
	Log     *slog.Logger
}

// Used returns every network that holds ranges or a VNI, including pending replacements.
func Used(snap *state.Snapshot) (out []stack.Network) {
	for _, n := range snap.Networks() {
		out = append(out, n.Network)
		if n.Next != nil {
			out = append(out, *n.Next)
		}
	}
	return out
}

// Network returns the record of a new network with its ID, VNI and ranges. used is
// the result of Used plus the networks that the same command creates.
func (a Allocator) Network(snap *state.Snapshot, n stack.Network, used []stack.Network, now int64) (*state.Network, error) {
	return a.newRecord(n, snap.Cluster(), used, constraints(snap, snap.Cluster(), used), now)
}

// Replacement is like Network for the successor of the network with the same name.
// The successor may reuse its ranges, but not its VNI.
func (a Allocator) Replacement(snap *state.Snapshot, n stack.Network, used []stack.Network, now int64) (*state.Network, error) {
	others := slices.DeleteFunc(slices.Clone(used), func(o stack.Network) bool { return o.Name == n.Name })
	return a.newRecord(n, snap.Cluster(), used, constraints(snap, snap.Cluster(), others), now)
}

func (a Allocator) newRecord(n stack.Network, c *state.Cluster, used []stack.Network, limits Constraints, now int64) (*state.Network, error) {
	n.VNI, n.Virtual = 0, nil // clients may not choose these
	rec := &state.Network{Network: n, Asked: n}
	rec.ID, rec.Created = a.NewID(), now
	if err := a.assign(&rec.Network, c, used, limits); err != nil {
		return nil, err
	}
	return rec, nil
}

func constraints(snap *state.Snapshot, c *state.Cluster, used []stack.Network) Constraints {
	b := Constraints{Networks: used}
	if c != nil {
		b.Seed, b.Pools, b.Size = c.ID, c.Settings.AddressPools, c.Settings.SubnetSize
	}
	for _, n := range snap.Nodes() {
		if len(n.Ranges) > 0 {
			if b.Nodes == nil {
				b.Nodes = map[string][]string{}
			}
			b.Nodes[n.DisplayName()] = append(b.Nodes[n.DisplayName()], n.Ranges...)
		}
	}
	return b
}

// assign gives n ranges within limits and a VNI that no network in all has.
func (a Allocator) assign(n *stack.Network, c *state.Cluster, all []stack.Network, limits Constraints) error {
	if n.Driver == "host" || n.Driver == "none" || n.Driver == "null" {
		return nil
	}
	var err error
	if needsVNI(*n) && n.VNI == 0 {
		if n.VNI, err = pickVNI(c, all); err != nil {
			return fmt.Errorf("network %s: %w", n.Name, err)
		}
	}
	if a.Subnets == nil {
		if len(n.Subnets) == 0 {
			return fmt.Errorf("network %s: no subnet given and none can be chosen: %w", n.Name, runtime.ErrInvalid)
		}
		return nil
	}
	picked, err := a.Subnets.Pick(*n, limits)
	if err != nil {
		return fmt.Errorf("network %s: %w", n.Name, err)
	}
	n.Subnets, n.Virtual = picked.Subnets, picked.Virtual
	return nil
}

// needsVNI reports whether a network would span nodes once it has a VNI.
func needsVNI(n stack.Network) bool {
	n.VNI = 1
	return n.Spans()
}

// UpgradeNetworks assigns VNIs and virtual ranges to networks that an older release
// stored without them. It logs and skips a network for which none is free.
func (a Allocator) UpgradeNetworks(snap *state.Snapshot, c *state.Cluster) (changes []state.Change) {
	all := Used(snap)
	for _, old := range snap.Networks() {
		rec := *old
		for i, n := range []*stack.Network{&rec.Network, rec.Next} {
			if n == nil || n.VNI != 0 || !needsVNI(*n) {
				continue
			}
			whole := *n
			others := make([]stack.Network, 0, len(all))
			for _, o := range all {
				if o.ID != n.ID {
					others = append(others, o)
				}
			}
			limits := constraints(snap, c, others)
			limits.Nodes = nil // it keeps its subnets even if a node now uses them
			if err := a.assign(&whole, c, all, limits); err != nil {
				a.Log.Error("a network stays on single nodes", "error", err)
				continue
			}
			all = append(all, whole)
			if i == 0 {
				rec.Network = whole
			} else {
				rec.Next = &whole
			}
			changes = append(changes, state.Change{Network: &rec})
		}
	}
	return changes
}
