package probe

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
)

// packet is a probe between two nodes, which are numbered from 1.
type packet struct {
	from, to int
	check    Check
	size     int
}

// faults describes what is wrong with a lab. Nil and 0 mean nothing.
type faults struct {
	drop, deny func(packet) bool // on the way; in the sender's kernel
	silent     int               // this node responds to no request
	moved      int               // this node has lost its published address
	starting   int               // this node listens on its cluster port only
}

// lab is a cluster in memory, in which all nodes are neighbours.
type lab struct {
	hosts []*host

	mu             sync.Mutex // also guards the hosts' queues and problems
	faults         faults
	calls, reports int
}

// host implements Network.
type host struct {
	lab      *lab
	number   int
	node     Node
	prober   *Prober
	queue    [][]byte
	problems []string
}

func newLab(t *testing.T, nodes int) *lab {
	l := &lab{}
	for i := 1; i <= nodes; i++ {
		id, ip := fmt.Sprint("n", i), fmt.Sprint("192.0.2.", i)
		h := &host{lab: l, number: i, node: Node{ID: id, Name: id, Addr: ip + ":2377", Gossip: ip + ":7946", Tunnel: netip.MustParseAddrPort(ip + ":4789")}}
		h.prober = New(id, h, slog.New(slog.DiscardHandler))
		l.hosts = append(l.hosts, h)
	}
	var wg sync.WaitGroup
	for _, h := range l.hosts {
		wg.Go(func() { h.prober.Run(t.Context(), h.report) })
	}
	t.Cleanup(wg.Wait)
	return l
}

func (l *lab) set(f faults) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults = f
}

func (l *lab) get() faults {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.faults
}

// state returns the labels of all problems, and the numbers of reports and calls so far.
func (l *lab) state() (labels string, reports, calls int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var list []string
	for _, h := range l.hosts {
		for _, p := range h.problems {
			label, _, _ := strings.Cut(p, ": ")
			list = append(list, h.node.ID+" "+label)
		}
	}
	return strings.Join(list, "; "), l.reports, l.calls
}

// find takes an ID or a TCP address.
func (l *lab) find(key string) *host {
	return l.hosts[slices.IndexFunc(l.hosts, func(h *host) bool { return h.node.ID == key || h.node.Addr == key || h.node.Gossip == key })]
}

func (l *lab) matches(rule func(packet) bool, p packet) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return rule != nil && rule(p)
}

func (h *host) report(problems []string) {
	h.lab.mu.Lock()
	defer h.lab.mu.Unlock()
	h.problems = problems
	h.lab.reports++
}

func (h *host) Targets() Targets {
	t := Targets{Self: h.node, MTU: 1500}
	for _, other := range h.lab.hosts {
		if other != h {
			t.Neighbours = append(t.Neighbours, other.node)
		}
	}
	return t
}

func (h *host) Node(id string) (Node, bool) { return h.lab.find(id).node, true }
func (h *host) Current() bool               { return h.lab.get().moved != h.number }

func (h *host) Ready(_, _ Node) []Check {
	if h.lab.get().starting == h.number {
		return []Check{ClusterPort}
	}
	return allChecks
}

func (h *host) Send(c Check, to Node, payload []byte, size int) error {
	peer, f := h.lab.find(to.ID), h.lab.get()
	p := packet{h.number, peer.number, c, size}
	if h.lab.matches(f.deny, p) {
		return ErrDenied
	}
	if !h.lab.matches(f.drop, p) {
		h.lab.mu.Lock()
		defer h.lab.mu.Unlock()
		peer.queue = append(peer.queue, payload)
	}
	return nil
}

func (h *host) Receive() (got [][]byte) {
	h.lab.mu.Lock()
	defer h.lab.mu.Unlock()
	got, h.queue = h.queue, nil
	return got
}

func (h *host) Connect(ctx context.Context, addr string) error {
	peer, c := h.lab.find(addr), GossipTCP
	if addr == peer.node.Addr {
		c = ClusterPort
	}
	if h.lab.matches(h.lab.get().drop, packet{h.number, peer.number, c, 0}) {
		<-ctx.Done()
		return ErrNoConnection
	}
	return nil
}

func (h *host) Call(ctx context.Context, node string, req Request) (Response, error) {
	h.lab.mu.Lock()
	h.lab.calls++
	h.lab.mu.Unlock()
	peer := h.lab.find(node)
	if silent := h.lab.get().silent; silent == peer.number || silent == h.number {
		<-ctx.Done()
		return Response{}, errors.New("no response")
	}
	return peer.prober.Serve(ctx, h.node.ID, req)
}
