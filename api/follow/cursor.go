package follow

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
)

// maxAttempts limits how often in a row a stream from an unreachable node is
// opened. Retries cover an outage too short to appear in the stack's status.
// After a longer one, the status announces that the node is back.
const maxAttempts = 10

// cursor is the read position in the log of one container.
type cursor struct {
	container Container
	reported  time.Time // of its task's status when the watch last opened a stream; owned by the watch

	held atomic.Bool        // a goroutine reads the log
	next runtime.LogOptions // the request for the unread output; owned by that goroutine
}

func (c *cursor) acquire() bool { return c.held.CompareAndSwap(false, true) }
func (c *cursor) release()      { c.held.Store(false) }

// advance moves the cursor past a stream, given its latest timestamp and the
// time at which it was opened.
func (c *cursor) advance(latest, opened time.Time) {
	switch {
	case !latest.IsZero():
		c.next = after(c.next, latest)
	case c.next.Tail >= 0: // the lines that Tail skipped must stay skipped
		c.next = after(c.next, opened)
	}
}

// stream delivers the output of a container until it has exited and does not run
// again. The caller has acquired the cursor.
func (f *follower) stream(ctx context.Context, cur *cursor) error {
	for {
		exited, err := f.readToExit(ctx, cur)
		if client.IsNotFound(err) {
			return nil // IDs are not reused, so the cursor of a removed container stays held
		}
		if err != nil {
			return err
		}
		// Release before listing: if the container starts in between, either
		// the watch or this goroutine sees it and acquires the cursor.
		cur.release()
		if !exited {
			return nil
		}
		alive, err := f.cluster.Containers(ctx, Selector{Stack: f.opt.Stack, Services: f.opt.Services})
		if err != nil {
			return err
		}
		restarted := slices.ContainsFunc(alive, func(ct Container) bool { return ct.ID == cur.container.ID })
		if !restarted || !cur.acquire() || !f.opt.Until.IsZero() { // past Until there is nothing to read
			return nil
		}
	}
}

// readToExit reads one run of a container and reconnects after short outages.
// It returns false and no error if the node stays unreachable.
func (f *follower) readToExit(ctx context.Context, cur *cursor) (exited bool, err error) {
	for failures := 0; ; {
		opened := wallclock.Now()
		latest, err := f.cluster.readLog(ctx, &cur.container, cur.next, f.deliver)
		cur.advance(latest, opened)
		if !latest.IsZero() && failures > 0 {
			failures = 0
			f.cluster.recovered(cur.container.Node.ID)
		}
		if ctx.Err() != nil || !f.cluster.Lost(cur.container, err) {
			return err == nil, err
		}
		failures++
		if failures == maxAttempts || !sleep(ctx, retryInterval) {
			return false, nil
		}
	}
}
