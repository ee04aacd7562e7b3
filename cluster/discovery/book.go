package discovery

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Source says how an address was learned.
type Source int

// The sources, most reliable first.
const (
	Direct  Source = iota // the node gave the address or answered there
	Relayed               // another node gave it
	sources
)

const (
	// lifetime is how long a node stays after its last Add. The state has
	// the address long before, if there is a leader.
	lifetime = 2 * time.Minute
	// perSource bounds the addresses of one node from one source, so that relayed
	// addresses cannot evict direct ones.
	perSource = 2
	// maxNodes bounds the book, which is meant for managers.
	maxNodes = 64
)

// Book holds candidate addresses by node ID. The zero value is empty and safe for
// concurrent use.
type Book struct {
	mu    sync.Mutex
	nodes map[string]entry // guarded by mu
}

type entry struct {
	addrs   [sources][]string // newest first
	expires time.Time
}

// Add notes that a node may be at addr (IP:port), and reports whether that is new
// from this source. It ignores an address that cannot be dialed.
func (b *Book) Add(node, addr string, from Source) bool {
	at, err := netip.ParseAddrPort(addr)
	if err != nil || node == "" || at.Port() == 0 || at.Addr().IsUnspecified() || at.Addr().IsMulticast() {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expireLocked()
	e, known := b.nodes[node]
	if !known && len(b.nodes) == maxNodes {
		return false
	}
	added := !slices.Contains(e.addrs[from], addr)
	if added {
		list := append([]string{addr}, e.addrs[from]...)
		e.addrs[from] = list[:min(len(list), perSource)]
	}
	e.expires = time.Now().Add(lifetime)
	if b.nodes == nil {
		b.nodes = map[string]entry{}
	}
	b.nodes[node] = e
	return added
}

// Addrs returns a node's addresses from one source, newest first.
func (b *Book) Addrs(node string, from Source) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expireLocked()
	return slices.Clone(b.nodes[node].addrs[from])
}

func (b *Book) expireLocked() {
	now := time.Now()
	maps.DeleteFunc(b.nodes, func(_ string, e entry) bool { return now.After(e.expires) })
}
