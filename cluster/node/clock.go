package node

import (
	"sync"
	"time"

	"github.com/dhow-project/dhow/runtime/shim/lease"
)

// clock converts the process's monotonic time to time since boot. Both advance at
// the same rate, but monotonic time stops while the machine is suspended.
type clock struct {
	boot func() int64 // CLOCK_BOOTTIME in ns
	mono func() time.Time

	mu          sync.Mutex
	base        time.Time    // guarded by mu: the first monotonic reading
	suspensions []suspension // guarded by mu: never empty
	origin      int64        // guarded by mu: base as time since boot
}

// suspension records a detected suspend of the machine.
type suspension struct {
	noticed time.Time
	slept   time.Duration // lower bound of the total time suspended
}

// clockJitter is the largest difference between the clocks that is not a suspend.
const clockJitter = 10 * time.Millisecond

var bootClock = newClock(lease.Now, time.Now) // created at start, so that it sees every suspend

func newClock(boot func() int64, mono func() time.Time) *clock {
	c := &clock{boot: boot, mono: mono}
	c.origin, c.base = boot(), mono()
	c.suspensions = []suspension{{noticed: c.base}}
	return c
}

// at converts end to time since boot, for an interval that started at from and may
// include a suspend. The result may be early but is never late.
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

// detectSuspendLocked records a new suspend. It reads the boot clock first, so that
// a stall between the two readings underestimates the suspend.
func (c *clock) detectSuspendLocked() {
	boot, now := c.boot(), c.mono()
	slept := time.Duration(boot-c.origin) - now.Sub(c.base)
	if slept > c.suspensions[len(c.suspensions)-1].slept+clockJitter {
		c.suspensions = append(c.suspensions, suspension{now, slept})
	}
}
