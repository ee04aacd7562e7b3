package dispatch

import (
	"context"
	"maps"
	"time"

	"github.com/dhow-project/dhow/internal/wallclock"
)

// Terms are the durations of a lease.
type Terms struct {
	Beat  time.Duration `json:"beat"`  // between two heartbeats
	Lease time.Duration `json:"lease"` // after a heartbeat
}

// DefaultTerms are a heartbeat each second and a lease of five. Beyond a thousand
// nodes both grow, so that the leader gets at most a thousand heartbeats a second.
func DefaultTerms(nodes int) Terms {
	beat := max(time.Second, time.Duration(nodes)*time.Millisecond)
	return Terms{Beat: beat, Lease: 5 * beat}
}

// margin is what the leader adds to a lease to allow for late timers.
func (t Terms) margin() time.Duration { return t.Lease / 20 }

// timedBeat is a heartbeat with the time at which this side sent or received it.
type timedBeat struct {
	seq uint64
	at  time.Time
}

const (
	ackDelay       = 20 * time.Millisecond  // collects heartbeats, so that one Verify serves many
	verifyRetry    = 100 * time.Millisecond // after Verify has failed
	expiryInterval = 250 * time.Millisecond // between two checks of all leases
)

func (t *leaderTerm) leaseTerms() Terms {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leaseTermsLocked()
}

func (t *leaderTerm) leaseTermsLocked() Terms {
	return t.server.cfg.Terms(max(len(t.nodes), int(t.publisher.nodes.Load())))
}

// heartbeat queues a heartbeat for acknowledge.
func (t *leaderTerm) heartbeat(s *session, seq uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.rivals != nil {
		t.nodes[s.node].holder.expose(s.boot, s.rivals)
		s.rivals = nil
	}
	t.unacked[s] = timedBeat{seq, time.Now()}
	t.heard.signal()
}

// acknowledge grants leases. It verifies the leadership after the heartbeats
// have arrived: a paused or isolated manager must not renew a lease whose end
// its successor relies on.
func (t *leaderTerm) acknowledge(ctx context.Context) {
	for t.heard.wait(ctx) && sleep(ctx, ackDelay) {
		t.mu.Lock()
		t.heard.take()
		maps.DeleteFunc(t.unacked, func(s *session, _ timedBeat) bool { return t.nodes[s.node].session != s })
		beats, terms := maps.Clone(t.unacked), t.leaseTermsLocked()
		t.mu.Unlock()
		limited, cancel := context.WithTimeout(ctx, terms.Lease)
		err := t.core.Verify(limited)
		cancel()
		if err == nil {
			t.grant(beats, terms)
		} else if sleep(ctx, verifyRetry) { // ctx ends soon if the leadership is lost
			t.heard.signal()
		}
	}
}

func (t *leaderTerm) grant(beats map[*session]timedBeat, terms Terms) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for s, beat := range beats {
		if t.unacked[s].seq == beat.seq {
			delete(t.unacked, s)
		}
		if n := t.nodes[s.node]; n.session == s {
			n.renew(beat.at, terms)
			held := n.acquire(s)
			a := &ack{Seq: beat.seq, Terms: terms, Withheld: !held, Time: wallclock.Now().UnixNano()}
			s.queue(func(o *outbox) { o.ack = a })
		}
	}
}

// renew never shortens a lease, because the node does not either.
func (n *registration) renew(heard time.Time, terms Terms) {
	if heard.After(n.heard) {
		n.heard = heard
	}
	if end := heard.Add(terms.Lease + terms.margin()); end.After(n.leaseEnds) {
		n.leaseEnds, n.expired = end, false
	}
}

// expire announces the leases that have ended and closes their sessions.
func (t *leaderTerm) expire(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.detectStallLocked(now)
	for _, n := range t.nodes {
		if !n.expired && !now.Before(n.leaseEnds) {
			n.expired = true
			n.disconnect(&bye{Reason: "no heartbeat came"})
			t.server.changed.notify()
		}
	}
}

// detectStallLocked renews all leases if this process was paused, because
// heartbeats may be waiting unread.
func (t *leaderTerm) detectStallLocked(now time.Time) {
	terms, gap := t.leaseTermsLocked(), now.Sub(t.checked)
	t.checked = now
	if gap <= max(terms.Beat, 4*expiryInterval) {
		return
	}
	t.server.log.Warn("this process stood still", "for", gap.Round(time.Millisecond))
	for _, n := range t.nodes {
		n.renew(now, terms)
	}
}
