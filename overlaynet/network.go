package overlaynet

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/overlaynet/ipam"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// network is a network that sandboxes of this node use or have used.
type network struct {
	*desired.Spec
	lifecycle sync.Mutex // held while the bridge is created or removed

	// Guarded by registry.mu.
	input   desired.Input
	local   []*desired.Local // endpoints that are up, by sandbox ID
	members map[string]bool  // IDs of the sandboxes that hold addresses
	ipam    *ipam.Network
	bridge  bridgeState
}

type bridgeState int

const (
	bridgeAbsent  bridgeState = iota
	bridgePartial             // its creation or removal is under way or has failed
	bridgeAdopted             // it is from an earlier process, and the kernel may have refused its rules
	bridgeCreated
)

// active reports whether the data path follows the network's state.
func (s bridgeState) active() bool { return s == bridgeAdopted || s == bridgeCreated }

// CheckNetwork validates a network's driver, subnets and options. The error
// wraps runtime.ErrInvalid.
func CheckNetwork(def stack.Network) error {
	_, err := newNetwork(def)
	return err
}

func newNetwork(def stack.Network) (*network, error) {
	spec, err := desired.Parse(def)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, runtime.ErrInvalid)
	}
	n := &network{Spec: spec, input: desired.Input{Spec: spec, View: &desired.View{}}, members: map[string]bool{}}
	n.ipam, err = ipam.NewNetwork(def.Name, def.Subnets)
	return n, err
}

func (n *network) used() bool { return len(n.members) > 0 }

func (n *network) desired() *desired.Network {
	return desired.ForNetwork(n.input, slices.Clone(n.local))
}

// setLocal adds or replaces the endpoint of a sandbox. nil removes it.
func (n *network) setLocal(id string, l *desired.Local) {
	i, found := slices.BinarySearchFunc(n.local, id, func(l *desired.Local, id string) int { return strings.Compare(l.Sandbox, id) })
	if found {
		n.local = slices.Delete(n.local, i, i+1)
	}
	if l != nil {
		n.local = slices.Insert(n.local, i, l)
	}
}

// allocate takes the static address if there is one, or else a free one. The
// result is invalid if the network lacks the family.
func (n *network) allocate(v6 bool, static, owner string) (netip.Prefix, error) {
	if static == "" {
		if !n.ipam.Has(v6) {
			return netip.Prefix{}, nil
		}
		return n.ipam.Take(v6, owner)
	}
	if a, err := netip.ParseAddr(static); err != nil || a.Is6() != v6 {
		return netip.Prefix{}, fmt.Errorf("network %s: %q is not an address of the wanted family: %w", n.Def.Name, static, runtime.ErrInvalid)
	}
	if !n.ipam.Has(v6) {
		return netip.Prefix{}, fmt.Errorf("network %s: %s: the network does not have this family: %w", n.Def.Name, static, runtime.ErrInvalid)
	}
	return n.take(static, owner)
}

// retake takes the address that a sandbox had under the previous daemon, if any.
func (n *network) retake(prefix, owner string) (netip.Prefix, error) {
	if prefix == "" {
		return netip.Prefix{}, nil
	}
	p, err := netip.ParsePrefix(prefix)
	if err != nil {
		return p, fmt.Errorf("network %s: %w", n.Def.Name, err)
	}
	if n.Def.Spans() {
		return n.take(p.Addr().String(), owner)
	}
	return p, n.ipam.Restore(p.Addr(), owner)
}

// take takes exactly this address, if any. One that is in use gives runtime.ErrConflict.
func (n *network) take(addr, owner string) (netip.Prefix, error) {
	if addr == "" {
		return netip.Prefix{}, nil
	}
	a, err := netip.ParseAddr(addr)
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("network %s: %w: %w", n.Def.Name, err, runtime.ErrInvalid)
	}
	p, err := n.ipam.TakeStatic(a, owner)
	if err != nil {
		return p, fmt.Errorf("%w: %w", err, runtime.ErrConflict)
	}
	return p, nil
}

func (n *network) free(addrs []netip.Prefix, owner string) {
	for _, p := range addrs {
		n.ipam.Free(p.Addr(), owner)
	}
}
