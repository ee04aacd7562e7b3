package port

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/stack"
)

// Conn is a connection with an identified peer.
type Conn struct {
	net.Conn              // *tls.Conn, or a socket when local
	raw          net.Conn // under TLS
	peer         identity.Peer
	anonymous    bool        // the peer presented no certificate
	unauthorized atomic.Bool // Authorize rejects the node, so it holds an anonymous slot
	local        bool        // the peer is this node
	inbound      bool        // the peer dialed; always false when local
	proto        string
	expired      error // why the peer's certificate is too old; nil if it is not
	port         *Port
	watchdog     *time.Timer // nil unless this is HTTP over TCP
	released     atomic.Bool
}

// Peer returns the peer's identity, which is zero for an anonymous client.
func (c *Conn) Peer() identity.Peer { return c.peer }

// Node returns the peer's node ID, or "" for an anonymous client.
func (c *Conn) Node() string { return c.peer.Node }

// Role returns the role in the peer's certificate.
func (c *Conn) Role() stack.Role { return c.peer.Role }

// NetConn returns the underlying TLS connection or local socket. Callers unwrap it
// to detect that the peer has hung up.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// CloseWrite half-closes the connection. The peer can still send.
func (c *Conn) CloseWrite() error {
	if cw, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return cw.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Close closes the connection. On an outbound connection it also discards data that
// is being retransmitted. Otherwise a request that its sender has abandoned could be
// delivered when the network recovers.
func (c *Conn) Close() error {
	c.release()
	if !c.inbound && c.discardUnacked() {
		return c.raw.Close()
	}
	return c.Conn.Close()
}

// abort closes the connection without a TLS close_notify, which could block on a dead peer.
func (c *Conn) abort() {
	c.release()
	c.discardUnacked()
	c.raw.Close()
}

// discardUnacked makes the next close drop data that is being retransmitted. It
// reports whether there is such data.
func (c *Conn) discardUnacked() bool {
	tcp, ok := c.raw.(*net.TCPConn)
	if !ok {
		return false
	}
	info := tcpInfo(tcp)
	return info != nil && info.Retransmits > 0 && tcp.SetLinger(0) == nil
}

func (c *Conn) release() {
	if c.released.Swap(true) {
		return
	}
	if c.watchdog != nil {
		c.watchdog.Stop()
	}
	c.port.untrack(c)
	if c.anonymous || c.unauthorized.Swap(false) {
		c.port.anonymous.release(c.raw)
	}
}
