package node

import (
	"sync"
	"time"

	"github.com/dhow-project/dhow/runtime/shim/lease"
)

// clock turns moments of this process's monotonic clock into those of the time
// since boot. The two run alike, but the first stands while the machine sleeps.
type clock struct {
	boot func() int64 // of CLOCK_BOOTTIME, ns
	mono func() time.Time

	mu          sync.Mutex
	base        time.Time    // guarded by mu: moment of the first look
	suspensions []suspension // guarded by mu: never empty after the first look
	origin      int64        // guarded by mu: base in the time since boot
}

// suspension is a sleep of the machine that was noticed.
type suspension struct {
	noticed time.Time
	slept   time.Duration // in all, at least
}

// clockJitter is what two readings of the clocks may differ by without a sleep.
const clockJitter = 10 * time.Millisecond

var bootClock = newClock(lease.Now, time.Now) // from the beginning of the process

func newClock(boot func() int64, mono func() time.Time) *clock {
	c := &clock{boot: boot, mono: mono}
	c.origin, c.base = boot(), mono()
	c.suspensions = []suspension{{noticed: c.base}}
	return c
}

// at is end in the time since boot, or before it, never after it: for a duration
// that began at from, during which the machine may have slept.
func (c *clock) at(from, end time.Time) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.detectSuspendLocked()
	slept := c.suspensions[0].slept
	for _, s := range c.suspensions {
		if s.noticed.Before(from) {
			slept = s.slept
		}
	}
	return c.origin + int64(end.Sub(c.base)+slept)
}

// detectSuspendLocked notices sleeps. The time since boot is read first: when this
// process stands still in between, too short a sleep is seen, not too long a one.
func (c *clock) detectSuspendLocked() {
	boot, now := c.boot(), c.mono()
	slept := time.Duration(boot-c.origin) - now.Sub(c.base)
	if slept > c.suspensions[len(c.suspensions)-1].slept+clockJitter {
		c.suspensions = append(c.suspensions, suspension{now, slept})
	}
}
