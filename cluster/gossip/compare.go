package gossip

import (
	"crypto/sha256"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// comparison detects nodes whose member list differs from ours. An update is sent to
// a few random nodes only, so about one in thirty joins of five nodes missed a node
// until the next push/pull, half a minute later. Each probe ack therefore carries a
// checksum of the member list. If a difference persists, Run starts a push/pull.
type comparison struct{ g *Gossip }

// AckPayload returns the checksum for a probe ack.
func (c comparison) AckPayload() []byte {
	sum := c.g.table.sum()
	return sum[:]
}

// NotifyPingComplete compares an ack's checksum with ours. Older versions send none.
func (c comparison) NotifyPingComplete(other *memberlist.Node, _ time.Duration, payload []byte) {
	if len(payload) != len(checksum{}) || !c.g.table.diverged(checksum(payload), time.Now()) {
		return
	}
	select {
	case c.g.diverged <- gossipOf(other):
	default: // a push/pull is already queued
	}
}

// checksum covers the live members' addresses and raw metadata, so that versions
// that parse the metadata differently still agree. It omits dead members, because
// nodes forget them at different times.
type checksum [8]byte

// checksumState holds our checksum and the differing ones seen since it last changed.
type checksumState struct {
	sum   *checksum              // nil: to be made anew
	first map[checksum]time.Time // when another sum was first seen beside this one
	wait  time.Duration          // between seeing one and calling
}

const (
	// slack is how long an update may take to spread: a few gossip rounds.
	slack = time.Second
	// maxSlack caps slack, which doubles after each push/pull that changes nothing.
	maxSlack = 30 * time.Second
	// maxSums bounds the remembered checksums. With that much churn, ours will soon change too.
	maxSums = 64
)

func (t *memberTable) sum() checksum {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sumLocked()
}

func (t *memberTable) sumLocked() checksum {
	if t.read.sum == nil {
		h := sha256.New()
		for _, node := range slices.Sorted(maps.Keys(t.facts)) {
			h.Write([]byte(t.facts[node]))
		}
		s := checksum(h.Sum(nil)[:len(checksum{})])
		t.read = checksumState{sum: &s, first: map[checksum]time.Time{}, wait: slack}
	}
	return *t.read.sum
}

// diverged reports whether a peer's checksum has differed for too long while ours
// was stable, which means that one of the two has missed an update.
func (t *memberTable) diverged(theirs checksum, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if theirs == t.sumLocked() {
		return false
	}
	r := &t.read
	first, seen := r.first[theirs]
	if !seen {
		if len(r.first) == maxSums {
			clear(r.first)
		}
		r.first[theirs] = now
		return false
	}
	if now.Sub(first) < r.wait {
		return false
	}
	clear(r.first)
	r.wait = min(2*r.wait, maxSlack)
	return true
}
