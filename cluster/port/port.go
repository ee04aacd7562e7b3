package port

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// The protocols of the port, as ALPN names them.
const (
	ProtoRaft = "dhow-raft/1"
	ProtoGRPC = "h2"
	ProtoHTTP = "http/1.1"
)

// The paths that an unauthorized client can reach. The first two need no certificate.
const (
	RootPath = "/cluster/v1/root" // GET
	JoinPath = "/cluster/v1/join" // POST
	// MembershipPath serves any node with a cluster certificate, even one that Authorize
	// rejects or that is Expired, so that the node can learn that it was removed.
	MembershipPath = "/cluster/v1/standing" // POST
	// AddressesPath serves the same nodes unless they are Expired, so that machines can find
	// each other before they may act as their nodes. Its handler must check the peer.
	AddressesPath = "/cluster/v1/addresses" // POST
)

// Identity provides the node's certificate. *identity.Store implements it.
type Identity interface {
	Self() (identity.Peer, bool)
	ServerTLS(alpn ...string) *tls.Config
	ClientTLS(node, alpn string) *tls.Config
}

// Resolver maps node IDs to addresses. If it also has a method Others(node string)
// []string, Dial tries those addresses when the first one fails or reaches the wrong
// node.
type Resolver interface {
	Addr(node string) (string, error) // host:port
}

// Config configures a Port.
type Config struct {
	Node     string // this node's ID, which is known before it has a certificate
	Identity Identity
	Resolver Resolver // nil: the node can dial only itself
	// Authorize decides whether a verified peer may use proto now. It is called for
	// every connection, accepted or dialed, and for every HTTP request, except local
	// ones. It must not block. If it is nil, any cluster certificate is accepted.
	Authorize func(p identity.Peer, proto string) error
	Log       *slog.Logger

	HandshakeTimeout time.Duration // default 5 s
	DialTimeout      time.Duration // covers connect and handshake; default 2 s
	MaxHandshakes    int           // concurrent handshakes (see connLimit); default 256
	MaxAnonymous     int           // open connections without a certificate (see connLimit); default 256
	MaxPerNode       int           // inbound connections from one node; default 4096
}

// Port is a node's cluster port. Until Listen is called it accepts only local connections.
type Port struct {
	cfg    Config
	log    *slog.Logger
	ctx    context.Context // cancelled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	raft, grpc, http *route
	server           *http.Server
	handler          atomic.Pointer[http.Handler]
	transport        *http.Transport
	slots            chan struct{} // semaphore: one token per handshake, and one for the pending Accept
	handshakes       *connLimit    // handshakes under way
	anonymous        *connLimit    // open connections without certificate
	dials            dialLimit     // dials under way

	mu       sync.Mutex // guards what follows
	closed   bool
	listener *listener // nil: not listening
	conns    map[*Conn]struct{}
	inbound  map[string]int // number of inbound connections by node
}

// New makes a Port that does not listen.
func New(cfg Config) *Port {
	setDefault(&cfg.HandshakeTimeout, 5*time.Second)
	setDefault(&cfg.DialTimeout, 2*time.Second)
	setDefault(&cfg.MaxHandshakes, 256)
	setDefault(&cfg.MaxAnonymous, 256)
	setDefault(&cfg.MaxPerNode, 4096)
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	p := &Port{
		cfg: cfg, log: cfg.Log,
		slots:      make(chan struct{}, cfg.MaxHandshakes),
		handshakes: newConnLimit(cfg.MaxHandshakes), anonymous: newConnLimit(cfg.MaxAnonymous),
		conns: map[*Conn]struct{}{}, inbound: map[string]int{},
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.raft, p.grpc, p.http = newRoute(), newRoute(), newRoute()
	p.transport = newTransport(p)
	p.startHTTP()
	return p
}

func setDefault[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

// Self returns this node's identity on local connections. Without a certificate, the
// node is the manager of its own cluster.
func (p *Port) Self() identity.Peer {
	if self, ok := p.certified(); ok {
		return self
	}
	return identity.Peer{Node: p.cfg.Node, Role: stack.RoleManager}
}

// certified returns the identity in this node's certificate, if it has one.
func (p *Port) certified() (identity.Peer, bool) {
	if p.cfg.Identity == nil {
		return identity.Peer{}, false
	}
	return p.cfg.Identity.Self()
}

func (p *Port) authorize(c *Conn, proto string) error {
	switch {
	case c.expired != nil:
		return c.expired
	case proto == ProtoRaft && c.peer.Role != stack.RoleManager:
		return fmt.Errorf("%w: node %s is not a manager", runtime.ErrForbidden, c.peer.Node)
	case c.local:
		return nil
	case c.peer.Node == p.Self().Node:
		return fmt.Errorf("%w: another machine uses the identity of this node, %s: one of them is a copy, and must leave and join anew", runtime.ErrConflict, c.peer.Node)
	case p.cfg.Authorize == nil:
		return nil
	}
	return p.cfg.Authorize(c.peer, proto)
}

// Drop closes all connections to and from a node, or only those that use one of
// protos. It does not block new connections, so make Authorize reject the node
// first.
func (p *Port) Drop(node string, protos ...string) {
	p.mu.Lock()
	var drop []*Conn
	for c := range p.conns {
		if c.peer.Node == node && !c.local && (len(protos) == 0 || slices.Contains(protos, c.proto)) {
			drop = append(drop, c)
		}
	}
	p.mu.Unlock()
	for _, c := range drop {
		c.abort()
	}
	if len(drop) > 0 {
		p.log.Info("connections of a node closed", "peer", node, "count", len(drop))
	}
}

// Close closes all connections, cancels the handlers' contexts and waits for them.
func (p *Port) Close() error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil
	}
	p.closed = true
	p.mu.Unlock()
	err := p.CloseListener()
	// Abort the connections first. A cancelled handler must not be able to send what
	// looks like success, and a TLS close_notify would block on dead peers.
	for _, c := range p.openConns() {
		c.abort()
	}
	p.cancel()
	for _, r := range []*route{p.raft, p.grpc, p.http} {
		r.close()
	}
	err = errors.Join(err, p.server.Close())
	p.transport.CloseIdleConnections()
	p.wg.Wait()
	return err
}

func (p *Port) openConns() []*Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := make([]*Conn, 0, len(p.conns))
	for c := range p.conns {
		out = append(out, c)
	}
	return out
}

var errClosed = errors.New("cluster port is closed")

// track registers c for Drop and Close. It fails if the port is closed or the peer
// is over its limit.
func (p *Port) track(c *Conn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return errClosed
	}
	if c.inbound && !c.anonymous {
		if p.inbound[c.peer.Node] >= p.cfg.MaxPerNode {
			return fmt.Errorf("node %s: %w", c.peer.Node, errOverLimit)
		}
		p.inbound[c.peer.Node]++
	}
	p.conns[c] = struct{}{}
	return nil
}

func (p *Port) untrack(c *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, known := p.conns[c]; !known {
		return
	}
	delete(p.conns, c)
	if !c.inbound || c.anonymous {
		return
	}
	p.inbound[c.peer.Node]--
	if p.inbound[c.peer.Node] == 0 {
		delete(p.inbound, c.peer.Node)
	}
}
