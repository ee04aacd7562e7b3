package port

import (
	"errors"
	"net"
	"sync"
	"time"
)

// route passes the connections of one protocol to its current listener. The listener
// changes, for example when the node is promoted or demoted.
type route struct {
	mu      sync.Mutex
	closed  bool
	current *acceptor // nil while the protocol is not served
}

var errNotServed = errors.New("this protocol is not served here")

func newRoute() *route { return &route{} }

// listen installs a new acceptor and closes the previous one.
func (r *route) listen(addr func() net.Addr) *acceptor {
	a := &acceptor{route: r, addr: addr, conns: make(chan *Conn), done: make(chan struct{})}
	r.mu.Lock()
	before, closed := r.current, r.closed
	r.current = a
	r.mu.Unlock()
	if before != nil {
		before.Close()
	}
	if closed {
		a.Close()
	}
	return a
}

// close closes the current acceptor and all later ones.
func (r *route) close() {
	r.mu.Lock()
	a := r.current
	r.closed = true
	r.mu.Unlock()
	if a != nil {
		a.Close()
	}
}

// deliver passes c to Accept. It closes c if Accept does not take it in time.
func (r *route) deliver(c *Conn, wait time.Duration) error {
	r.mu.Lock()
	a := r.current
	r.mu.Unlock()
	if a == nil {
		c.Close()
		return errNotServed
	}
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case a.conns <- c:
		return nil
	case <-a.done:
	case <-c.port.ctx.Done():
	case <-t.C:
	}
	c.Close()
	return errNotServed
}

// acceptor is the net.Listener of a route.
type acceptor struct {
	route *route
	addr  func() net.Addr
	conns chan *Conn // never closed
	done  chan struct{}
	once  sync.Once
}

// Accept waits for the next connection; it is a *Conn.
func (a *acceptor) Accept() (net.Conn, error) {
	select {
	case <-a.done:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-a.conns:
		return c, nil
	case <-a.done:
		return nil, net.ErrClosed
	}
}

// Close unblocks Accept. Accepted connections stay open.
func (a *acceptor) Close() error {
	a.once.Do(func() {
		close(a.done)
		a.route.mu.Lock()
		defer a.route.mu.Unlock()
		if a.route.current == a {
			a.route.current = nil
		}
	})
	return nil
}

func (a *acceptor) Addr() net.Addr { return a.addr() }

// nodeAddr is the address of a node as raft knows it: its ID.
type nodeAddr string

func (nodeAddr) Network() string  { return "dhow" }
func (a nodeAddr) String() string { return string(a) }
