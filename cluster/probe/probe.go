package probe

import (
	"context"
	"errors"
	"net/netip"
)

// Check names one kind of traffic between nodes.
type Check string

// The checks.
const (
	Tunnel      Check = "tunnel"     // a small VXLAN packet
	TunnelMTU   Check = "tunnel-mtu" // the largest VXLAN packet that containers cause
	GossipUDP   Check = "gossip-udp"
	GossipTCP   Check = "gossip-tcp"
	ClusterPort Check = "cluster-port"
)

var allChecks = []Check{Tunnel, TunnelMTU, GossipUDP, GossipTCP, ClusterPort}

func (c Check) isTCP() bool { return c == GossipTCP || c == ClusterPort }

// Outcome is the result of a check in one direction. The zero value means "not known".
type Outcome string

// The outcomes.
const (
	sent   Outcome = "sent" // a datagram has left; only its receiver knows more
	passed Outcome = "passed"
	lost   Outcome = "lost"
	denied Outcome = "denied" // by the sender's own kernel
)

func (o Outcome) failed() bool { return o == lost || o == denied }

// Outcomes holds the results of one direction.
type Outcomes map[Check]Outcome

func (o Outcomes) failed() bool {
	for _, outcome := range o {
		if outcome.failed() {
			return true
		}
	}
	return false
}

// Node is a node with the addresses that the leader has published.
type Node struct {
	ID     string         `json:"id"`
	Name   string         `json:"name"`
	Addr   string         `json:"addr"`   // host:port of the cluster port
	Gossip string         `json:"gossip"` // host:port
	Tunnel netip.AddrPort `json:"tunnel"`
}

// addr returns the host:port that a check goes to.
func (n Node) addr(c Check) string {
	switch c {
	case ClusterPort:
		return n.Addr
	case GossipTCP, GossipUDP:
		return n.Gossip
	}
	return n.Tunnel.String()
}

// Targets says whom a node probes.
type Targets struct {
	Self       Node
	Neighbours []Node
	Fallback   []Node // probed if no neighbour responds
	MTU        int    // bytes of the largest IP packet between nodes; 0: not known
}

// Errors of a Network that say something about the path. All others are ignored.
var (
	ErrDenied       = errors.New("this machine does not let the packet out")
	ErrNoConnection = errors.New("the connection was refused or timed out")
)

// Network is what a Prober needs of its node.
type Network interface {
	// Targets returns the nodes to probe now.
	Targets() Targets
	// Node returns any node of the cluster, including this one.
	Node(id string) (Node, bool)
	// Current reports whether this node still has its published addresses and MTU. It is
	// not called while all is well, so it may be slow.
	Current() bool
	// Ready lists the checks for which this node can send to and receive from peer.
	Ready(self, peer Node) []Check
	// Send sends one datagram. A tunnel packet is padded to size bytes, headers included.
	Send(c Check, to Node, payload []byte, size int) error
	// Receive returns the payloads that have arrived since the last call, without waiting.
	Receive() [][]byte
	// Connect opens and closes a TCP connection.
	Connect(ctx context.Context, addr string) error
	// Call passes a request to the Serve method of a node, over an authenticated connection.
	Call(ctx context.Context, node string, req Request) (Response, error)
}

// Request announces probes, and asks for the same ones in return.
type Request struct {
	From     Node    `json:"from"`
	To       Node    `json:"to"`
	Nonce    string  `json:"nonce"` // identifies the datagrams of this exchange
	Checks   []Check `json:"checks"`
	Size     int     `json:"size,omitempty"`     // bytes, for TunnelMTU
	Thorough bool    `json:"thorough,omitempty"` // repeat each probe, to rule out random loss
}

// Response is the neighbour's half of an exchange.
type Response struct {
	Checks   []Check  `json:"checks"` // those of the request that it took part in
	Sent     Outcomes `json:"sent"`
	Received []Check  `json:"received"`

	// These list the checks that failed with the caller but passed with another node, in
	// the neighbour's own last survey.
	HearsOthers   []Check `json:"hearsOthers,omitempty"`
	ReachesOthers []Check `json:"reachesOthers,omitempty"`
}
