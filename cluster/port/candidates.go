package port

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster/identity"
)

// connectStagger is how long an address may leave a TCP connection unanswered before
// the next one is tried in parallel, as in RFC 8305.
const connectStagger = 200 * time.Millisecond

// dialResult is the outcome of dialing one address.
type dialResult struct {
	conn *Conn
	err  error
}

// dialAny returns a connection to the first address at which the node answers. An
// address that accepts the TCP connection holds the later ones back for half of the
// dial timeout, so that a busy node does not lose its connections to a clone.
func (p *Port) dialAny(ctx context.Context, node, proto string, addrs []string) (*Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan dialResult, len(addrs))
	var attempts sync.WaitGroup
	for _, addr := range addrs {
		accepted, done := make(chan struct{}), make(chan struct{})
		attempts.Go(func() {
			defer close(done)
			c, err := p.dialAt(ctx, node, proto, addr, accepted)
			results <- dialResult{c, err}
			if err == nil {
				cancel()
			}
		})
		p.awaitAttempt(accepted, done)
		if ctx.Err() != nil {
			break
		}
	}
	attempts.Wait()
	close(results)
	return firstConn(results)
}

// awaitAttempt returns when the next address may be tried.
func (p *Port) awaitAttempt(accepted, done <-chan struct{}) {
	select {
	case <-done:
		return
	case <-time.After(connectStagger):
	}
	select {
	case <-accepted:
	default:
		return
	}
	select {
	case <-done:
	case <-time.After(p.cfg.DialTimeout/2 - connectStagger):
	}
}

// firstConn returns the first connection and closes the others.
func firstConn(results <-chan dialResult) (*Conn, error) {
	var first *Conn
	var errs []error
	for r := range results {
		switch {
		case r.err != nil:
			errs = append(errs, r.err)
		case first == nil:
			first = r.conn
		default:
			r.conn.abort()
		}
	}
	if first == nil {
		return nil, errors.Join(errs...)
	}
	return first, nil
}

// Identify returns the node of this cluster that answers at addr. It verifies the
// certificate but does not call Config.Authorize, and it sends no request.
func (p *Port) Identify(ctx context.Context, addr string) (identity.Peer, error) {
	var peer identity.Peer
	cfg := p.cfg.Identity.ClientTLS(p.cfg.Node, ProtoHTTP)
	cfg.VerifyConnection = func(cs tls.ConnectionState) error {
		peer, _ = identity.PeerOf(cs) // an unreadable certificate fails below
		return p.cfg.Identity.ClientTLS(peer.Node, ProtoHTTP).VerifyConnection(cs)
	}
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: p.cfg.HandshakeTimeout}, Config: cfg}
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return identity.Peer{}, err
	}
	c.Close()
	return peer, nil
}

// DropLocal closes the connections from a local IP address that the machine has lost.
// The watchdog misses them: the kernel sends nothing, so no acknowledgement is due.
func (p *Port) DropLocal(ip net.IP) {
	for _, c := range p.openConns() {
		if local, ok := c.raw.LocalAddr().(*net.TCPAddr); ok && local.IP.Equal(ip) {
			c.abort()
		}
	}
}
