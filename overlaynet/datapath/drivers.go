package datapath

import (
	"context"
	"net/netip"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

// Links manages bridges, tunnels and tracked connections. Package link
// implements it. All methods are idempotent and safe for concurrent use.
type Links interface {
	// SetSegment creates or repairs the bridge, its addresses and its tunnel.
	SetSegment(ctx context.Context, s desired.Segment) error
	// RemoveSegment removes the bridge and its tunnel.
	RemoveSegment(ctx context.Context, s desired.Segment) error
	// SetRemotes makes exactly these containers reachable through the segment's tunnel.
	SetRemotes(ctx context.Context, s desired.Segment, remotes []desired.Remote) error
	// SetMesh creates, changes or repairs the routing mesh. nil removes it.
	SetMesh(ctx context.Context, m *desired.Mesh) error
	// BridgeFilter reports whether the packet filter sees traffic that stays
	// within a bridge. Virtual addresses need that.
	BridgeFilter() bool

	// Answers reports whether a machine accepts or refuses a connection within
	// half a second.
	Answers(ctx context.Context, at netip.AddrPort) bool
	// Reset aborts the TCP connections from these sandboxes to these addresses.
	Reset(ctx context.Context, sandboxes []string, addrs []netip.Addr) error
	// Forget deletes entries from connection tracking.
	Forget(ctx context.Context, f Flows) error
}

// Flows selects tracked connections.
type Flows struct {
	Addrs []netip.Addr       // from, to or answered by these addresses
	UDP   []netip.Addr       // the same, for UDP only
	Ports []desired.Frontend // untranslated UDP flows to these ports, begun before they were published
}

// Names is the resolver. Package dns implements it.
type Names interface {
	// SetZone adds or changes a zone, which can then take hosts and services.
	SetZone(z desired.Zone)
	// Listen serves DNS on a zone's gateway addresses. It returns the port for
	// each address, to which the rules redirect port 53.
	Listen(z desired.Zone) (ports map[netip.Addr]uint16, err error)
	// RemoveZone also removes the zone's hosts, services and listeners.
	RemoveZone(network string)
	SetHost(h desired.Host)
	RemoveHost(sandbox, network string)
	SetService(s desired.ServiceNames)
	RemoveService(network, service string)
}

// Rules is the packet filter. Package lb implements it.
type Rules interface {
	// Apply changes the rules in one transaction. The first call also replaces
	// the rules that an earlier process left.
	Apply(ctx context.Context, c Change) error
	// Clear removes all rules.
	Clear(ctx context.Context) error
}

// Virtual is a virtual address in one network.
type Virtual struct {
	Network string // ID
	Addr    netip.Addr
}

// Change is one transaction of the packet filter.
type Change struct {
	Segments    map[string]*desired.Segment            // by network ID; nil removes
	Resolvers   map[netip.Addr]uint16                  // gateway address -> port of its resolver; 0 removes
	Virtuals    map[Virtual]*desired.Pool              // nil removes
	Hairpins    map[netip.Addr]bool                    // see desired.Network.Hairpin; false removes
	Frontends   map[desired.Frontend][]desired.Backend // empty removes
	Sticky      map[desired.Frontend]bool              // for the keys of Frontends
	MeshTargets map[desired.Frontend]bool              // see desired.Ports.MeshTargets; false removes
	Inbound     *desired.Inbound                       // nil: unchanged
}

func (c *Change) empty() bool {
	return len(c.Segments)+len(c.Resolvers)+len(c.Virtuals)+len(c.Hairpins)+len(c.Frontends)+len(c.MeshTargets) == 0 && c.Inbound == nil
}
