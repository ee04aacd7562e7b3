package desired

import (
	"cmp"
	"net/netip"
	"slices"
)

// Backend is a container that a virtual address or a published port leads to.
type Backend struct {
	Addr   netip.Addr
	Port   uint16 // 0 behind a virtual address: the port that the client dialled
	Remote bool   // reached over the mesh; never set behind a virtual address
}

// Pool is a set of backends that share the connections to one address. They are
// sorted, so that the same containers always give the same pool.
type Pool struct {
	Backends []Backend
	Sticky   bool // all connections of a client go to one backend
}

// Equal reports whether two pools balance alike.
func (p Pool) Equal(o Pool) bool { return p.Sticky == o.Sticky && slices.Equal(p.Backends, o.Backends) }

// A candidate is a backend that is up.
type candidate struct {
	Backend
	ready bool
}

// choose returns the ready candidates, or all of them if none is ready. With
// preferLocal it leaves out remote ones as long as a local one is ready.
func choose(all []candidate, preferLocal bool) []Backend {
	ready := func(c candidate) bool { return c.ready }
	readyHere := func(c candidate) bool { return c.ready && !c.Remote }
	fits := func(candidate) bool { return true }
	switch {
	case preferLocal && slices.ContainsFunc(all, readyHere):
		fits = readyHere
	case slices.ContainsFunc(all, ready):
		fits = ready
	}
	out := make([]Backend, 0, len(all))
	for _, c := range all {
		if fits(c) {
			out = append(out, c.Backend)
		}
	}
	slices.SortFunc(out, func(a, b Backend) int { return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.Port, b.Port)) })
	return out
}
