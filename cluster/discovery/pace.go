package discovery

import (
	"math/rand/v2"
	"time"
)

const (
	// grace outlasts an election, so that an ordinary failover starts no search.
	grace    = 3 * time.Second
	minPause = 500 * time.Millisecond
	maxPause = 8 * time.Second
	// perNode spreads the searches of a large cluster to about 100 a second.
	perNode = 20 * time.Millisecond
)

// Pace decides when a node that has lost its cluster searches. With the zero value,
// the first search has no grace period.
type Pace struct {
	next  time.Time // zero: no search is scheduled
	pause time.Duration
	delay time.Duration // before the first search
}

// Connected notes that the node has no reason to search.
func (p *Pace) Connected() { *p = Pace{delay: grace} }

// Due reports whether to search now. seekers is the number of nodes that may be
// searching at the same time.
func (p *Pace) Due(now time.Time, seekers int) bool {
	spread := rand.N(time.Duration(seekers)*perNode + 1).Truncate(time.Second)
	if p.next.IsZero() {
		p.next = now.Add(p.delay + spread)
	}
	if now.Before(p.next) {
		return false
	}
	p.pause = min(max(2*p.pause, minPause), maxPause)
	p.next = now.Add(p.pause + spread)
	return true
}
