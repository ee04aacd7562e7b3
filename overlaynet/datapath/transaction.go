package datapath

import (
	"net/netip"
	"reflect"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

// transaction collects the differences between states as one change of the
// packet filter, together with the connections that the change makes stale.
type transaction struct {
	Change
	stale   stale
	virtual bool // virtual addresses work on this host
}

// network adds the difference between two states of a network. Either may be noNetwork.
func (t *transaction) network(id string, have, want *desired.Network, resolvers map[netip.Addr]uint16) {
	switch { // the rules use only those parts of a segment that never change
	case want == noNetwork:
		unset(&t.Segments, id)
		for _, a := range have.Zone.Gateways {
			unset(&t.Resolvers, a)
		}
	case have == noNetwork:
		t.segment(&want.Segment, resolvers)
	}
	if t.virtual {
		for name := range desired.ChangedServices(have, want) {
			t.service(id, name, have, want)
		}
	}
	for old, now := range desired.Diff(have.Hairpin, want.Hairpin) {
		t.hairpin(old, now)
	}
	t.stale.addEndpoints(id, have.Remote, want.Remote)
}

func (t *transaction) segment(s *desired.Segment, resolvers map[netip.Addr]uint16) {
	set(&t.Segments, s.ID, s)
	for a, port := range resolvers {
		set(&t.Resolvers, a, port)
	}
}

func (t *transaction) service(network, name string, have, want *desired.Network) {
	old, now := have.Service(name), want.Service(name)
	had, has := old.Addrs(), now.Addrs()
	for _, a := range had {
		if !slices.Contains(has, a) {
			unset(&t.Virtuals, Virtual{network, a})
		}
	}
	for _, a := range has {
		if pool := now.Pool(a, want.Local); !slices.Contains(had, a) || !pool.Equal(old.Pool(a, have.Local)) {
			set(&t.Virtuals, Virtual{network, a}, &pool)
		}
	}
}

func (t *transaction) hairpin(old, now *desired.Local) {
	if old != nil && now != nil && slices.Equal(old.Addrs, now.Addrs) {
		return
	}
	if old != nil {
		for _, a := range old.Addrs {
			unset(&t.Hairpins, a)
		}
	}
	if now != nil {
		for _, a := range now.Addrs {
			set(&t.Hairpins, a, true)
		}
	}
}

// ports adds the difference between two states of a service's published ports.
func (t *transaction) ports(have, want desired.Ports) {
	for f, old := range have.Published {
		if len(old.Backends) > 0 && len(want.Published[f].Backends) == 0 {
			unset(&t.Frontends, f)
		}
	}
	for f, now := range want.Published {
		old := have.Published[f]
		if len(now.Backends) == 0 || now.Equal(old.Pool) {
			continue
		}
		set(&t.Frontends, f, now.Backends)
		set(&t.Sticky, f, now.Sticky)
		if f.Protocol == "udp" && len(old.Backends) == 0 {
			t.stale.ports = append(t.stale.ports, f)
		}
	}
	for f := range have.MeshTargets {
		if !want.MeshTargets[f] {
			unset(&t.MeshTargets, f)
		}
	}
	for f := range want.MeshTargets {
		if !have.MeshTargets[f] {
			set(&t.MeshTargets, f, true)
		}
	}
}

// ingress adds the difference between two states of the routing mesh.
func (t *transaction) ingress(have, want *desired.Ingress) {
	if !reflect.DeepEqual(&have.Inbound, &want.Inbound) {
		t.Inbound = &want.Inbound
	}
	t.stale.addEndpoints(AnyNetwork, have.Remote, want.Remote)
}

// unset records the removal of a key, unless the key is set already. An address
// or port can pass from one owner to another within a transaction, and the new
// owner must win in either order.
func unset[K comparable, V any](m *map[K]V, k K) { set(m, k, (*m)[k]) }
