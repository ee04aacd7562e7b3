package rollout

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/readiness"
	"github.com/dhow-project/dhow/stack"
)

// watch sends the statuses of a stack from opt.Index on, and closes the channel
// when the watch ends. stop ends the watch, waits for it and returns its error.
func watch(ctx context.Context, d Daemon, opt Options) (_ <-chan api.StackStatus, stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	statuses := make(chan api.StackStatus)
	var g errgroup.Group
	g.Go(func() error {
		defer close(statuses)
		return d.WatchStack(ctx, opt.Stack, func(st api.StackStatus) error {
			if st.Index < opt.Index {
				return nil
			}
			select {
			case statuses <- st:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	return statuses, func() error {
		cancel()
		return g.Wait()
	}
}

// FirstExit waits until a task of opt.Services exits by itself and returns it.
// With failedOnly it ignores tasks that complete. It returns no task and no
// error when the stack is removed first.
func FirstExit(ctx context.Context, d Daemon, opt Options, failedOnly bool) (*stack.Task, error) {
	statuses, stop := watch(ctx, d, opt)
	defer stop() //nolint:errcheck // the result is already decided
	for st := range statuses {
		if t := readiness.Exited(st, opt.Target, failedOnly); t != nil {
			return t, nil
		}
	}
	return nil, stop()
}
