package readiness

import (
	"time"

	"github.com/dhow-project/dhow/stack"
)

// settleTime is how long a task must stay in a state before the state counts.
// It is long enough to catch a process that exits right after its start, and
// for the managers to react to a task that could not be placed or started.
const settleTime = time.Second

// Timers records when tasks were first seen in their current state. The times
// are the observer's, so the clocks of other nodes do not matter.
type Timers map[timerKey]time.Time

type timerKey struct {
	task  string
	state stack.TaskState
}

// reportedTimers starts the timer of each task at the time of its last report.
// A report from well in the future has an unknown age. It counts as settled,
// because the task would otherwise wait for as long as its node's clock is ahead.
func reportedTimers(tasks []stack.Task, now time.Time) Timers {
	timers := make(Timers, len(tasks))
	for i := range tasks {
		t := &tasks[i]
		since := t.Status.Time
		if since.Sub(now) > settleTime {
			since = now.Add(-settleTime)
		}
		timers[timerKey{t.ID, t.Status.State}] = since
	}
	return timers
}

// clock advances the timers during one judgement. A timer that the judgement
// does not consult is dropped, so it starts again when its condition returns.
type clock struct {
	now            time.Time
	previous, next Timers
	recheck        time.Duration // until the earliest timer expires; 0: none is running
}

// settled reports whether t has been in its state for settleTime.
func (c *clock) settled(t *stack.Task) bool {
	key := timerKey{t.ID, t.Status.State}
	since, seen := c.previous[key]
	if !seen {
		since = c.now
	}
	c.next[key] = since
	left := settleTime - c.now.Sub(since)
	if left > 0 && (c.recheck == 0 || left < c.recheck) {
		c.recheck = left
	}
	return left <= 0
}
