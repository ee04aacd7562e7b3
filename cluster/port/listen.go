package port

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/runtime"
)

// listener is the open TCP port.
type listener struct {
	net.Listener
	done chan struct{}  // closed with the listener
	wg   sync.WaitGroup // the accept loop
}

// keepAlive finds a peer whose machine is gone within about 12 s; a node that
// gossip declares dead is dropped sooner.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 6 * time.Second, Interval: 2 * time.Second, Count: 3}

// Listen opens addr (host:port) to the other nodes. The node must have a certificate.
func (p *Port) Listen(addr string) error {
	if _, ok := p.certified(); !ok {
		return fmt.Errorf("listen on %s: %w", addr, identity.ErrNoCertificate)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return errClosed
	}
	if p.listener != nil {
		return fmt.Errorf("listen on %s: %w: listening on %s already", addr, runtime.ErrConflict, p.listener.Addr())
	}
	lc := net.ListenConfig{KeepAliveConfig: keepAlive}
	l, err := lc.Listen(p.ctx, "tcp", addr)
	if err != nil {
		return err
	}
	p.listener = &listener{Listener: l, done: make(chan struct{})}
	p.listener.wg.Add(1)
	p.wg.Add(1)
	go func(l *listener) {
		defer p.wg.Done()
		defer l.wg.Done()
		p.accept(l)
	}(p.listener)
	return nil
}

// CloseListener stops accepting connections. Existing connections stay open.
func (p *Port) CloseListener() error {
	p.mu.Lock()
	l := p.listener
	p.listener = nil
	p.mu.Unlock()
	if l == nil {
		return nil
	}
	close(l.done)
	err := l.Close()
	l.wg.Wait()
	return err
}

// Addr returns the listen address, or nil if the port is not listening.
func (p *Port) Addr() net.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener == nil {
		return nil
	}
	return p.listener.Addr()
}

// serverTLS configures the handshake of c. It accepts a client with no certificate, or an
// expired one, for HTTP only. serveHTTP restricts the paths that they can reach.
func (p *Port) serverTLS(c *Conn) *tls.Config {
	cfg := p.cfg.Identity.ServerTLS(ProtoRaft, ProtoGRPC, ProtoHTTP)
	verify := cfg.VerifyConnection
	cfg.ClientAuth = tls.RequestClientCert
	cfg.VerifyConnection = func(cs tls.ConnectionState) error {
		if len(cs.PeerCertificates) == 0 && cs.NegotiatedProtocol == ProtoHTTP {
			return nil
		}
		err := verify(cs)
		if errors.Is(err, identity.ErrExpired) && cs.NegotiatedProtocol == ProtoHTTP {
			c.expired = err
			return nil
		}
		return err
	}
	return cfg
}

// accept takes connections until the listener is closed.
func (p *Port) accept(l *listener) {
	for delay := time.Duration(0); ; {
		select { // without a free slot, clients wait in the kernel's backlog
		case p.slots <- struct{}{}:
		case <-l.done:
			return
		}
		raw, err := l.Accept()
		if err != nil {
			<-p.slots
			if errors.Is(err, net.ErrClosed) || !l.backoff(&delay) {
				return
			}
			p.log.Warn("accept on the cluster port", "error", err)
			continue
		}
		delay = 0
		if err := p.handshakes.acquire(raw); err != nil {
			raw.Close()
			<-p.slots
			continue
		}
		p.wg.Add(1)
		go func() {
			defer p.wg.Done()
			p.receive(raw)
		}()
	}
}

// backoff waits after an accept error such as EMFILE. It returns false if the listener closes.
func (l *listener) backoff(delay *time.Duration) bool {
	*delay = min(max(2**delay, 5*time.Millisecond), time.Second)
	t := time.NewTimer(*delay)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-l.done:
		return false
	}
}

// receive performs the handshake and routes the connection by protocol.
func (p *Port) receive(raw net.Conn) {
	c, err := p.handshake(raw)
	p.handshakes.release(raw)
	<-p.slots
	if err != nil {
		raw.Close()
		if !errors.Is(err, io.EOF) { // probes connect and close all the time
			p.log.Debug("connection refused", "from", raw.RemoteAddr(), "error", err)
		}
		return
	}
	if err := p.routeOf(c.proto).deliver(c, p.cfg.HandshakeTimeout); err != nil {
		p.log.Debug("connection refused", "from", raw.RemoteAddr(), "peer", c.peer.Node, "protocol", c.proto, "error", err)
	}
}

func (p *Port) handshake(raw net.Conn) (*Conn, error) {
	ctx, cancel := context.WithTimeout(p.ctx, p.cfg.HandshakeTimeout)
	defer cancel()
	c := &Conn{raw: raw, inbound: true, port: p}
	t := tls.Server(raw, p.serverTLS(c))
	if err := t.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	cs := t.ConnectionState()
	peer, known := identity.PeerOf(cs)
	c.Conn, c.peer, c.anonymous, c.proto = t, peer, !known, cs.NegotiatedProtocol
	return c, p.admit(c)
}

// admit tracks a connection before it authorizes it. In this order, either Authorize
// or Drop catches a node that is removed concurrently.
func (p *Port) admit(c *Conn) error {
	if c.anonymous {
		if err := p.anonymous.acquire(c.raw); err != nil {
			return fmt.Errorf("client without certificate: %w", err)
		}
	}
	watchConn(c)
	if err := p.track(c); err != nil {
		c.release()
		return err
	}
	if c.anonymous {
		return nil
	}
	err := p.authorize(c, c.proto)
	if err != nil && c.inbound && c.proto == ProtoHTTP && p.anonymous.acquire(c.raw) == nil {
		c.unauthorized.Store(true) // it may still ask MembershipPath
		if c.released.Load() && c.unauthorized.Swap(false) {
			p.anonymous.release(c.raw) // Drop has closed it before it had the slot
		}
		return nil
	}
	if err != nil {
		c.release()
	}
	return err
}

func (p *Port) routeOf(proto string) *route {
	switch proto {
	case ProtoRaft:
		return p.raft
	case ProtoGRPC:
		return p.grpc
	}
	return p.http
}
