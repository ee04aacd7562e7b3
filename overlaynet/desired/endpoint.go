package desired

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"github.com/dhow-project/dhow/stack"
)

// Host holds the DNS records of one container in one network.
type Host struct {
	Sandbox string // ID
	Network string // ID
	Addrs   []netip.Addr
	Service string   // "shop/web"; "": none
	Remote  bool     // it runs on another node and sends no queries here
	Names   []string // its own; the first is the PTR answer
	Shared  []string // service names and aliases, which resolve to all ready containers
	Ready   bool
	DNS     []string // upstream resolvers; nil: the host's
	NetNS   string   // path of its namespace; upstream resolvers in its own networks are queried from there
	Rank    int      // position of this network among the sandbox's; answers list addresses in that order
}

// Local is the endpoint of a sandbox that is up on this node.
type Local struct {
	Host
	Publishes bool // the sandbox has published ports
}

func (l *Local) key() string { return l.Sandbox }

func (l *Local) equal(o *Local) bool { return l.Sandbox == o.Sandbox && reflect.DeepEqual(l, o) }

// Remote says how frames reach a container on another node.
type Remote struct {
	Addrs []netip.Addr
	MAC   string
	Via   netip.Addr // underlay address of its node
}

// Endpoint is an endpoint of a directory as this node sees it.
//
// A remote endpoint is reachable for as long as it has an address, whether or
// not it is up. A container that has just started therefore gets replies, and
// one whose node has lost the cluster keeps its connections.
type Endpoint struct {
	Remote                  // zero: it is on this node or cannot be reached
	Up       bool           // it has DNS records and is a candidate for pools
	Ready    bool           // it takes new requests
	DownNode netip.AddrPort // control address of its node, if that node is down

	number uint16 // of its node
	record stack.Endpoint
}

func newEndpoint(f *Fabric, record *stack.Endpoint) *Endpoint {
	e := &Endpoint{record: *record}
	peer, ok := f.reachable(record.Node)
	addrs := parseAddrs(record.IPv4, record.IPv6)
	if !ok || len(addrs) == 0 {
		return e
	}
	e.Remote = Remote{Addrs: addrs, MAC: cmp.Or(record.MAC, MAC(addrs[0])), Via: peer.Addr}
	e.number = peer.Number
	if peer.Down {
		e.DownNode = peer.Control
	} else {
		e.Up, e.Ready = record.Up, record.Ready
	}
	return e
}

// ID returns the ID of the task, or of the container if it has no task.
func (e *Endpoint) ID() string { return e.record.ID }

// Host returns the endpoint's DNS records in the network with this ID.
func (e *Endpoint) Host(network string) Host {
	r := &e.record
	names := make([]string, 0, len(r.Names)+1)
	for _, name := range append([]string{r.Name}, r.Names...) {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return Host{Sandbox: r.ID, Network: network, Addrs: e.Addrs, Service: r.Service, Remote: true, Names: names, Shared: r.Aliases, Ready: e.Ready}
}

// SamePlaces reports whether two lists have the same addresses on the same
// nodes. It ignores names and health.
func SamePlaces(a, b []*Endpoint) bool {
	return sameSlice(a, b) || slices.EqualFunc(a, b, (*Endpoint).samePlace)
}

func (e *Endpoint) samePlace(o *Endpoint) bool {
	return e == o || e.Via == o.Via && e.number == o.number && e.MAC == o.MAC && slices.Equal(e.Addrs, o.Addrs)
}

func (e *Endpoint) key() string { return e.record.ID }

func (e *Endpoint) equal(o *Endpoint) bool {
	return sameRecord(&e.record, &o.record) && e.samePlace(o) && e.Up == o.Up && e.Ready == o.Ready && e.DownNode == o.DownNode
}

// sameRecord compares the fields that this package reads. It runs for every
// record of a changed directory, where reflect.DeepEqual would be too slow.
func sameRecord(a, b *stack.Endpoint) bool {
	return a.ID == b.ID && a.Network == b.Network && a.Node == b.Node && a.Name == b.Name && a.Service == b.Service &&
		a.IPv4 == b.IPv4 && a.IPv6 == b.IPv6 && a.MAC == b.MAC && a.Up == b.Up && a.Ready == b.Ready &&
		slices.Equal(a.Names, b.Names) && slices.Equal(a.Aliases, b.Aliases)
}
