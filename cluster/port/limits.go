package port

import (
	"context"
	"errors"
	"net"
	"sync"
)

// connLimit bounds connections in total and per source address. Once half of the
// limit is in use, a source may hold at most a quarter of it. One client therefore
// cannot lock out the others, and a burst passes while there is capacity.
type connLimit struct {
	max int

	mu      sync.Mutex
	total   int
	sources map[string]int
}

var errOverLimit = errors.New("too many at a time")

func newConnLimit(max int) *connLimit { return &connLimit{max: max, sources: map[string]int{}} }

func (l *connLimit) acquire(conn net.Conn) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	src := sourceHost(conn)
	if l.total >= l.max || l.total >= l.max/2 && l.sources[src] >= max(l.max/4, 1) {
		return errOverLimit
	}
	l.total++
	l.sources[src]++
	return nil
}

func (l *connLimit) release(conn net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	src := sourceHost(conn)
	l.total--
	l.sources[src]--
	if l.sources[src] == 0 {
		delete(l.sources, src)
	}
}

func sourceHost(c net.Conn) string {
	addr := c.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

// maxDialsPerNode bounds concurrent handshakes with one node, so that a burst of
// requests stays within that node's connLimit.
const maxDialsPerNode = 32

// dialLimit is a semaphore per target node.
type dialLimit struct {
	mu    sync.Mutex
	nodes map[string]*dialSlots
}

type dialSlots struct {
	slots chan struct{}
	users int // holders and waiters; guarded by dialLimit.mu
}

// acquire waits for a free slot. The caller must call release.
func (l *dialLimit) acquire(ctx context.Context, node string) (release func(), err error) {
	l.mu.Lock()
	if l.nodes == nil {
		l.nodes = map[string]*dialSlots{}
	}
	n := l.nodes[node]
	if n == nil {
		n = &dialSlots{slots: make(chan struct{}, maxDialsPerNode)}
		l.nodes[node] = n
	}
	n.users++
	l.mu.Unlock()
	select {
	case n.slots <- struct{}{}:
		return func() { <-n.slots; l.unref(node, n) }, nil
	case <-ctx.Done():
		l.unref(node, n)
		return nil, ctx.Err()
	}
}

func (l *dialLimit) unref(node string, n *dialSlots) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n.users--
	if n.users == 0 {
		delete(l.nodes, node)
	}
}
