package node

import (
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster"
)

// liveness feeds the leader's failure detector from sessions and gossip.
type liveness struct{ ms *membership }

// Observe returns a function that gives the latest observation of a node.
func (l liveness) Observe() func(node string) cluster.Observation {
	sessions, g := l.ms.dispatchServer().Sessions(), l.ms.currentGossip()
	return func(node string) cluster.Observation {
		c := sessions[node]
		s := cluster.Observation{Heard: c.Heard, LeaseEnds: c.LeaseEnds, Excused: l.ms.excuses.until(node)}
		if g == nil {
			return s
		}
		if m, ok := g.Member(node); ok {
			s.Gossip = cluster.GossipDead
			if m.Alive {
				s.Gossip = cluster.GossipAlive
			}
		}
		return s
	}
}

// Terms returns the current lease length and heartbeat interval.
func (l liveness) Terms() (lease, heartbeat time.Duration) {
	t := l.ms.dispatchServer().Terms()
	return t.Lease, t.Beat
}

func (l liveness) Changed() <-chan struct{} {
	if g := l.ms.currentGossip(); g != nil {
		return g.Changed()
	}
	l.ms.mu.Lock()
	defer l.ms.mu.Unlock()
	return l.ms.changed
}

// Recall closes a node's session, so that the node reconnects.
func (l liveness) Recall(node string) { l.ms.dispatchServer().Recall(node) }

// excuses keeps nodes from being marked down while a claim holds up their sessions.
// Otherwise all tasks would move to the first machine that is confirmed.
type excuses struct {
	mu   sync.Mutex
	ends map[string]time.Time // guarded by mu: by node ID, or allNodes
}

const (
	allNodes = ""
	// excuseTime outlasts one round of a claim and the start of a session.
	excuseTime = 2 * pollTimeout
)

func (e *excuses) extend(node string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ends == nil {
		e.ends = map[string]time.Time{}
	}
	e.ends[node] = time.Now().Add(excuseTime)
}

func (e *excuses) until(node string) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	if end := e.ends[node]; end.After(e.ends[allNodes]) {
		return end
	}
	return e.ends[allNodes]
}
