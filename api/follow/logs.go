package follow

import (
	"cmp"
	"context"
	"time"

	"github.com/dhow-project/dhow/runtime"
)

// LogOptions selects the output of a stack. Only Stack is required.
type LogOptions struct {
	Stack        string
	Services     []string  // empty: all
	Since, Until time.Time // zero: no bound
	Tail         *int      // number of past lines of each container; nil: all

	// Follow continues with new output, also of containers that start later,
	// until the stack is removed. With UntilStopped it also ends when no
	// container runs and no task is about to start.
	Follow, UntilStopped bool

	// OnContainer, if set, is called once for each container before its first
	// line. The containers that exist at the start all come before any line.
	OnContainer func(*Container)
}

// Line is a line of a container's output, or a piece of a line that exceeds
// [MaxLine]. Stamp and Text are valid only during the callback.
type Line struct {
	Container *Container
	Stream    string    // "stdout" or "stderr"
	Time      time.Time // by the clock of the container's node
	Stamp     []byte    // Time as the daemon wrote it, with a trailing space; empty if Continued
	Text      []byte    // includes the line end, if there is one
	Continued bool      // it continues the previous piece of the same container and stream
	Final     bool      // the stream ended in the middle of this line
}

// Logs calls each with the output of a stack's containers on all nodes, and stops
// at the first error of each. Calls of each and OnContainer never overlap.
func (c *Cluster) Logs(ctx context.Context, opt LogOptions, each func(Line) error) error {
	list, err := c.Containers(ctx, Selector{Stack: opt.Stack, Services: opt.Services, Stopped: true})
	if err != nil {
		return err
	}
	if opt.OnContainer == nil {
		opt.OnContainer = func(*Container) {}
	}
	for i := range list {
		opt.OnContainer(&list[i])
	}
	if opt.Follow {
		err = c.followLogs(ctx, list, opt, each)
	} else {
		_, err = c.mergeLogs(ctx, list, opt.request(), each)
	}
	return cmp.Or(ctx.Err(), err)
}

// request returns the options for the log of one container.
func (o LogOptions) request() runtime.LogOptions {
	req := runtime.LogOptions{Stdout: true, Stderr: true, Follow: o.Follow, Since: o.Since, Until: o.Until, Tail: -1}
	if o.Tail != nil {
		req.Tail = *o.Tail
	}
	return req
}

// after returns req for all lines that are later than t.
func after(req runtime.LogOptions, t time.Time) runtime.LogOptions {
	req.Tail, req.Since = -1, t.Add(time.Nanosecond)
	return req
}
