package cluster

import (
	"context"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/stack"
)

// Liveness supplies the observations for the failure detector.
type Liveness interface {
	Observe() func(node string) Observation // takes a snapshot of the observations
	Terms() (lease, heartbeat time.Duration)
	Changed() <-chan struct{} // closed at the next change other than a heartbeat
	Recall(node string)       // makes a node that was marked down open a new session
}

// Observation is what the leader knows about a node's liveness at one moment.
type Observation struct {
	Heard     time.Time // last message on its session; zero: none in this term
	LeaseEnds time.Time // when the node fences itself at the latest; zero: no session in this term
	Gossip    GossipState
	Excused   time.Time // it is not down before then, because its session waits for a Claim
}

// GossipState is a node's state according to gossip.
type GossipState int

// The gossip states.
const (
	GossipUnknown GossipState = iota
	GossipAlive
	GossipDead
)

// failureDetector decides from observations which nodes are down. It is pure.
type failureDetector struct {
	self      string
	termStart time.Time     // start of this leader's term
	lease     time.Duration // of sessions
	heartbeat time.Duration // interval between heartbeats
	toDate    time.Duration // added to a time of package time, it gives the date that records store
}

// joinTimeout is how long an admitted node may take to open its first session. A
// machine that failed in between joins again as a new node.
const joinTimeout = time.Hour

// evaluate returns the updated records of nodes that are newly down or fenced, the
// nodes whose join has expired, and the next deadline (zero: none). It never marks
// a node as up; only Hello does that.
func (d failureDetector) evaluate(nodes []*stack.Node, observe func(string) Observation, now time.Time) (changed, expired []*stack.Node, again time.Time) {
	passed := func(deadline time.Time) bool {
		if now.Before(deadline) {
			again = earlier(again, deadline)
			return false
		}
		return true
	}
	for _, n := range nodes {
		switch {
		case n.ID == d.self || n.Addr == "":
		case n.Joining != "" && n.Down && passed(time.Unix(0, n.Created).Add(joinTimeout-d.toDate)):
			expired = append(expired, n)
		case n.Fenced:
		case n.Down:
			if passed(d.fence(observe(n.ID))) {
				fenced := *n
				fenced.Fenced = true
				changed = append(changed, &fenced)
			}
		default:
			if o := observe(n.ID); passed(d.silentSince(o).Add(d.timeout(o))) && passed(o.Excused) {
				changed = append(changed, d.markDown(*n, o, now))
				again = earlier(again, d.fence(o))
			}
		}
	}
	return changed, expired, again
}

// silentSince counts from the start of the term at the earliest, so that nodes have
// time to find a new leader.
func (d failureDetector) silentSince(o Observation) time.Time {
	if o.Heard.Before(d.termStart) {
		return d.termStart
	}
	return o.Heard
}

// timeout returns how long a node's session may be silent. Gossip can shorten that
// but not extend it, because a node without a session receives no assignments.
func (d failureDetector) timeout(o Observation) time.Duration {
	switch {
	case o.Gossip != GossipDead:
		return d.lease
	case o.Heard.IsZero():
		return 0
	}
	return 2 * d.heartbeat
}

func (d failureDetector) markDown(n stack.Node, o Observation, now time.Time) *stack.Node {
	n.Down, n.Since = true, now.Add(d.toDate).UnixNano()
	n.Message = "has not called for " + now.Sub(d.silentSince(o)).Round(100*time.Millisecond).String()
	if o.Gossip == GossipDead {
		n.Message = "does not answer the other nodes"
	}
	return &n
}

// fence returns the time by which a node has certainly stopped its exclusive tasks.
// The previous leader may have granted a lease just before this term began.
func (d failureDetector) fence(s Observation) time.Time {
	end := d.termStart.Add(d.lease + d.lease/10)
	if s.LeaseEnds.After(end) {
		return s.LeaseEnds
	}
	return end
}

func earlier(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

// detectFailures runs the failure detector and stores its verdicts.
func (m *Manager) detectFailures(ctx context.Context) error {
	d := failureDetector{self: m.node, termStart: time.Now()}
	m.termStart.Store(&d.termStart)
	defer m.termStart.Store(nil)
	for {
		d.lease, d.heartbeat = m.cfg.Liveness.Terms()
		changed, life := m.store.Changed(), m.cfg.Liveness.Changed()
		again, err := m.storeFailures(ctx, d)
		if err != nil {
			return err
		}
		if !waitFor(ctx, changed, life, again) {
			return ctx.Err()
		}
	}
}

func (m *Manager) storeFailures(ctx context.Context, d failureDetector) (time.Time, error) {
	if err := m.write.Lock(ctx); err != nil {
		return time.Time{}, err
	}
	defer m.write.Unlock()
	d.toDate = time.Until(wallclock.Now())
	down, gone, again := d.evaluate(m.store.Snapshot().Nodes(), m.cfg.Liveness.Observe(), time.Now())
	var changes []state.Change
	for _, n := range down {
		m.log.Warn("node is down", "node", n.ID, "host", n.Hostname, "why", n.Message, "fenced", n.Fenced)
		changes = append(changes, state.Change{Node: n})
	}
	for _, n := range gone {
		m.log.Warn("node has joined and never called: forgotten", "node", n.ID, "host", n.Hostname)
		changes = append(changes, state.Change{Delete: &state.Key{Table: state.TableNode, Name: n.ID}})
	}
	if _, err := m.write.Propose(ctx, changes); err != nil {
		return again, err
	}
	for _, n := range down {
		if !n.Fenced { // its session may have survived a short outage
			m.cfg.Liveness.Recall(n.ID)
		}
	}
	return again, nil
}
