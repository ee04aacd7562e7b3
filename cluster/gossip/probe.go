package gossip

import (
	"sync"

	"github.com/hashicorp/memberlist"
)

const (
	// probePrefix marks a datagram that only tests the UDP port. Older versions ignore it.
	probePrefix = "probe "

	maxProbes    = 256 // queued; the oldest is dropped first
	maxProbeSize = 255 // bytes
)

// probeQueue holds the payloads of received probes.
type probeQueue struct {
	mu       sync.Mutex
	payloads [][]byte // guarded by mu
}

func (q *probeQueue) add(payload []byte) {
	if len(payload) > maxProbeSize {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.payloads) == maxProbes {
		q.payloads = q.payloads[1:]
	}
	q.payloads = append(q.payloads, payload)
}

// SendProbe sends one encrypted datagram to a node's gossip port. The node need not be
// a member yet.
func (g *Gossip) SendProbe(node, addr string, payload []byte) error {
	return g.list.SendToAddress(memberlist.Address{Name: node, Addr: addr}, append([]byte(probePrefix), payload...))
}

// ReceiveProbes returns the payloads that have arrived since the last call.
func (g *Gossip) ReceiveProbes() [][]byte {
	g.probes.mu.Lock()
	defer g.probes.mu.Unlock()
	payloads := g.probes.payloads
	g.probes.payloads = nil
	return payloads
}
