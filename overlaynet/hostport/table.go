package hostport

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

// Owner identifies a sandbox.
type Owner struct {
	ID      string
	Name    string // for messages
	Service string // "": none
}

// Group returns the key of the owner's ports: its service, or else its ID.
func (o Owner) Group() string { return cmp.Or(o.Service, o.ID) }

// holder is a sandbox with its claims.
type holder struct {
	Owner
	claims []claim
}

// port is one reserved host port.
type port struct {
	desired.HostPort
	group  string
	shared bool        // all sandboxes of the group may use it
	socket Reservation // nil: another process took the port while the daemon was down
}

// number identifies the ports that can conflict with each other.
type number struct {
	protocol string
	port     uint16
}

func numberOf(f desired.Frontend) number { return number{f.Protocol, f.Port} }

// blocked says why a service does not have a port on this node.
type blocked struct {
	service string
	err     error
}

// Table holds the reservations of one node. It is not safe for concurrent use.
type Table struct {
	reserver Reserver
	log      *slog.Logger
	changed  func(group string)

	byNumber  map[number][]*port
	byGroup   map[string]map[desired.Frontend]*port
	holders   map[string]*holder                     // by sandbox ID
	services  map[string]map[desired.Frontend]uint16 // the ports that each service wants -> container port
	blocked   map[desired.Frontend]blocked
	inherited map[number]bool // see Inherit
	history   history
	next      uint16 // where the search for an ephemeral port continues
}

// NewTable returns an empty table. It calls changed when the ports of a group change.
func NewTable(r Reserver, log *slog.Logger, changed func(group string)) *Table {
	return &Table{
		reserver: r, log: log, changed: changed,
		byNumber: map[number][]*port{},
		byGroup:  map[string]map[desired.Frontend]*port{},
		holders:  map[string]*holder{},
		services: map[string]map[desired.Frontend]uint16{},
		blocked:  map[desired.Frontend]blocked{},
		history:  history{claims: map[string][]claim{}},
	}
}

// Empty reports whether no port is reserved.
func (t *Table) Empty() bool { return len(t.byNumber) == 0 }

// Reserved returns the ports of a group. They are valid until the table changes.
func (t *Table) Reserved(group string) []desired.HostPort {
	out := make([]desired.HostPort, 0, len(t.byGroup[group]))
	for _, p := range t.byGroup[group] {
		out = append(out, p.HostPort)
	}
	return out
}

// Forward gives the sockets of a group their backends.
func (t *Table) Forward(group string, want desired.Ports) {
	for f, p := range t.byGroup[group] {
		if p.socket != nil {
			p.socket.Forward(want.Published[f].Proxy)
		}
	}
}

// open reserves a new port. An inherited port is kept even if its socket cannot
// be bound, because the packet filter still leads its traffic to the container.
func (t *Table) open(f desired.Frontend, group string, shared, inherited bool) (*port, error) {
	if p := t.conflict(f); p != nil {
		return nil, &TakenError{Frontend: f, Holder: t.describe(p)}
	}
	p := &port{HostPort: desired.HostPort{Frontend: f, Sandboxes: map[string]uint16{}}, group: group, shared: shared}
	switch socket, err := t.reserver.Reserve(f); {
	case err == nil:
		p.socket = socket
	case inherited:
		t.log.Warn("a published port could not be reserved again and stays published", "owner", group, "error", err)
	default:
		return nil, err
	}
	if t.byGroup[group] == nil {
		t.byGroup[group] = map[desired.Frontend]*port{}
	}
	t.byGroup[group][f] = p
	t.byNumber[numberOf(f)] = append(t.byNumber[numberOf(f)], p)
	return p, nil
}

func (t *Table) close(p *port) {
	if p.socket != nil {
		_ = p.socket.Close() // the port is free whatever Close returns
	}
	n := numberOf(p.Frontend)
	t.byNumber[n] = slices.DeleteFunc(t.byNumber[n], func(x *port) bool { return x == p })
	if len(t.byNumber[n]) == 0 {
		delete(t.byNumber, n)
	}
	delete(t.byGroup[p.group], p.Frontend)
	if len(t.byGroup[p.group]) == 0 {
		delete(t.byGroup, p.group)
	}
}

// conflict returns a reserved port that cannot be bound together with f, or nil.
func (t *Table) conflict(f desired.Frontend) *port {
	for _, p := range t.byNumber[numberOf(f)] {
		if p.Addr.Is4() == f.Addr.Is4() && (p.Addr == f.Addr || p.Addr.IsUnspecified() || f.Addr.IsUnspecified()) {
			return p
		}
	}
	return nil
}

// describe names the users of a port.
func (t *Table) describe(p *port) string {
	if len(p.Sandboxes) == 0 {
		return "service " + p.group
	}
	var names []string
	for id := range p.Sandboxes {
		names = append(names, t.holders[id].Name)
	}
	slices.Sort(names)
	return "container " + strings.Join(names, ", ")
}
