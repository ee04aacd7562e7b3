package address

import (
	"slices"

	"github.com/dhow-project/dhow/stack"
)

// Spans reports whether a network spans nodes, and so gets its addresses here.
func (al *Allocator) Spans(network string) bool { return al.networks[network] != nil }

// Of returns the addresses allocated to a task or container.
func (al *Allocator) Of(owner string) []stack.TaskAddress { return al.held[owner] }

// Allocate gives a task or container one address of each family in each network of want
// that spans nodes: the requested one, or else a free one. It allocates all or none.
// service is the task's state.ServiceKey, or empty for a standalone container. An
// address that has another owner or is reserved for another service yields an
// *InUseError.
func (al *Allocator) Allocate(owner, service string, want []stack.TaskAddress) ([]stack.TaskAddress, error) {
	return al.allocate(hostPool, al.held, owner, service, want)
}

// Release frees all addresses of an owner whose record was not stored.
func (al *Allocator) Release(owner string) { al.shrink(hostPool, al.held, owner, nil) }

// Revoke frees the conflicting address so that another owner can allocate it. It
// returns the addresses that from keeps.
func (al *Allocator) Revoke(from string, t *InUseError) []stack.TaskAddress {
	var keep []stack.TaskAddress
	for _, a := range al.held[from] {
		if a.Network == t.Network && (a.IPv4 == t.Addr.String() || a.IPv6 == t.Addr.String()) {
			continue // free both families, because an endpoint needs both
		}
		keep = append(keep, a)
	}
	al.shrink(hostPool, al.held, from, keep)
	return keep
}

// AllocateVirtual gives a service one virtual address of each family in each of the
// networks. It keeps addresses that are still valid and frees the others. It does so
// even if it returns an error, so the caller must always store the result.
func (al *Allocator) AllocateVirtual(service string, networks []string) ([]stack.TaskAddress, error) {
	var keep []stack.TaskAddress
	for _, a := range al.services[service] {
		if n := al.networks[a.Network]; n != nil && slices.Contains(networks, a.Network) && n.inVirtualRanges(a) {
			keep = append(keep, a)
		}
	}
	al.shrink(virtualPool, al.services, service, keep)
	var want []stack.TaskAddress
	for _, name := range networks {
		if n := al.networks[name]; n != nil && !slices.ContainsFunc(keep, func(a stack.TaskAddress) bool { return a.Network == name }) {
			want = append(want, stack.TaskAddress{Network: name})
		}
	}
	if len(want) == 0 {
		return keep, nil
	}
	got, err := al.allocate(virtualPool, al.services, service, "", want)
	if err != nil {
		return keep, err
	}
	return got, nil
}

func (al *Allocator) allocate(kind poolKind, byOwner map[string][]stack.TaskAddress, owner, service string, want []stack.TaskAddress) ([]stack.TaskAddress, error) {
	had := byOwner[owner]
	got := slices.Clip(slices.Clone(had))
	for _, w := range want {
		n := al.networks[w.Network]
		if n == nil || slices.ContainsFunc(got, func(a stack.TaskAddress) bool { return a.Network == w.Network }) {
			continue
		}
		a, err := n.allocate(kind, owner, service, w)
		if err != nil {
			byOwner[owner] = got
			al.shrink(kind, byOwner, owner, had)
			return nil, err
		}
		got = append(got, a)
	}
	if len(got) > 0 {
		byOwner[owner] = got
	}
	return got, nil
}

// ReleaseNetwork frees the addresses of owner in one network.
func (al *Allocator) ReleaseNetwork(owner, network string) {
	var keep []stack.TaskAddress
	for _, a := range al.held[owner] {
		if a.Network != network {
			keep = append(keep, a)
		}
	}
	al.shrink(hostPool, al.held, owner, keep)
}
