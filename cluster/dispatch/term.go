package dispatch

import (
	"context"
	"sync"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// leaderTerm is the server's state while its manager leads: the registered
// nodes with their sessions and leases.
type leaderTerm struct {
	server    *Server
	core      Core
	publisher *publisher
	running   sync.WaitGroup // sessions
	heard     wakeup         // unacked is not empty

	mu      sync.Mutex // guards what follows
	nodes   map[string]*registration
	unacked map[*session]timedBeat // the latest heartbeat of each session
	checked time.Time              // when this process was last known to run
	ended   bool
}

// registration outlives a node's sessions, because its lease does.
type registration struct {
	session          *session // nil: not connected
	description      Description
	heard, leaseEnds time.Time
	expired          bool // the end of the lease has been announced
	holder           leaseHolder
	boot             string      // of description
	holderDisk       *stack.Disk // as the holder last reported it before this session
}

func newLeaderTerm(s *Server, core Core) (*leaderTerm, error) {
	p, err := newPublisher(core, s.specs)
	if err != nil {
		return nil, err
	}
	return &leaderTerm{
		server: s, core: core, publisher: p, heard: newWakeup(), checked: time.Now(),
		nodes: map[string]*registration{}, unacked: map[*session]timedBeat{},
	}, nil
}

// run publishes changes and maintains leases until ctx ends.
func (t *leaderTerm) run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { t.acknowledge(ctx) })
	loops.Go(func() {
		for sleep(ctx, expiryInterval) {
			t.expire(time.Now())
		}
	})
	for {
		changed := t.core.Changed()
		if err := t.publisher.publish(); err != nil {
			t.server.log.Error("publish changes to nodes", "error", err)
		}
		if _, err := receive(ctx, changed); err != nil {
			return
		}
	}
}

const reasonNotLeader = "this manager does not lead any more"

// end redirects all nodes to the next leader and waits for their sessions.
func (t *leaderTerm) end(leader string) {
	if leader == t.server.cfg.Node {
		leader = ""
	}
	t.mu.Lock()
	t.ended = true
	for _, n := range t.nodes {
		n.disconnect(&bye{Leader: leader, Reason: reasonNotLeader})
	}
	t.mu.Unlock()
	t.running.Wait()
}

// register makes s the only session of its node. It returns false after end.
func (t *leaderTerm) register(s *session, d Description) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return false
	}
	n := t.nodes[s.node]
	if n == nil {
		n = &registration{}
		t.nodes[s.node] = n
	}
	n.disconnect(&bye{Reason: "the node has opened another session"})
	n.holderDisk = n.trustedDescription().Disk
	n.session, n.description, n.boot = s, d, s.boot
	n.renew(time.Now(), t.leaseTermsLocked()) // time for the first heartbeat
	s.rivals = n.holder.connect(s.boot, time.Now(), n.leaseEnds)
	n.acquire(s)
	t.running.Add(1)
	t.server.changed.notify()
	return true
}

func (t *leaderTerm) unregister(s *session) {
	t.update(s, func(n *registration) { n.session = nil })
	t.running.Done()
}

// update changes a node's registration unless a newer session has replaced s.
func (t *leaderTerm) update(s *session, change func(*registration)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.nodes[s.node]; n.session == s {
		change(n)
		t.server.changed.notify()
	}
}

func (t *leaderTerm) disconnect(node string, b *bye) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.nodes[node]; n != nil {
		n.disconnect(b)
	}
}

func (n *registration) disconnect(b *bye) {
	if n.session != nil {
		n.session.stop(b)
	}
}

func (t *leaderTerm) sessions() map[string]Session {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.detectStallLocked(time.Now())
	out := make(map[string]Session, len(t.nodes))
	for node, n := range t.nodes {
		out[node] = Session{n.session != nil, n.heard, n.leaseEnds, n.trustedDescription()}
	}
	return out
}
