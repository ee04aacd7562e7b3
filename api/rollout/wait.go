package rollout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/readiness"
	"github.com/dhow-project/dhow/runtime"
)

// Daemon is the part of [client.Client] that this package uses.
type Daemon interface {
	WatchStack(ctx context.Context, name string, each func(api.StackStatus) error) error
	History(ctx context.Context, name string) ([]api.Revision, error)
	Logs(ctx context.Context, container string, opt runtime.LogOptions, timestamps bool, stdout, stderr io.Writer) error
}

// Options says what to wait for. Stack and Goal are required.
type Options struct {
	Stack string
	readiness.Target

	Index    uint64 // statuses with a lower index predate the change and are ignored
	Revision uint64 // a later revision that changes the target's services supersedes the wait; 0: none does

	// KeepGoing waits until every service is ready or has failed. Neither a
	// failed service nor a later revision is an error then.
	KeepGoing bool

	// AwaitRemoval is for a caller that waits for a stack to be gone but has not
	// removed it. Without it, a stack that is not being removed supersedes the wait.
	AwaitRemoval bool

	// The callbacks are optional and run on the caller's goroutine.
	OnProgress   func(api.Readiness)    // for the first judgement and each that differs from the last
	OnSuperseded func(*SupersededError) // with KeepGoing, in place of the error
}

// Wait returns nil when the target is reached. It returns a [*FailedError] when a
// service cannot reach it, and a [*SupersededError] when another request got in
// the way. If ctx expires, the error wraps its cause and lists the services that
// were not ready.
func Wait(ctx context.Context, d Daemon, opt Options) error {
	if !slices.Contains(api.Goals(), opt.Goal) {
		return fmt.Errorf("wait for stack %s: unknown goal %q", opt.Stack, opt.Goal)
	}
	w := &waiter{Options: opt, daemon: d, outputs: map[string]Output{}}
	statuses, stop := watch(ctx, d, opt)
	defer stop() //nolint:errcheck // the result is already decided
	var (
		last    api.StackStatus
		recheck <-chan time.Time
	)
	for {
		select {
		case st, open := <-statuses:
			if !open {
				return w.watchEnded(ctx, stop())
			}
			last = st
		case <-recheck:
		}
		if done, err := w.step(ctx, last); done || err != nil {
			return err
		}
		recheck = nil
		if w.report.Recheck > 0 {
			recheck = time.After(w.report.Recheck)
		}
	}
}

// waiter is the state of one call of Wait.
type waiter struct {
	Options
	daemon   Daemon
	report   readiness.Report  // the last judgement
	progress *api.Readiness    // the last value passed to OnProgress
	outputs  map[string]Output // by service: of its first failed task
	removing bool              // the last status showed the stack being removed
}

// step judges one status and reports whether the wait is over.
func (w *waiter) step(ctx context.Context, st api.StackStatus) (done bool, err error) {
	if err := w.checkSuperseded(ctx, st); err != nil {
		return false, err
	}
	w.report = readiness.Judge(st, w.Target, w.report.Timers, time.Now())
	w.publish(w.report.Readiness())
	w.removing = st.Removing
	if w.AwaitRemoval && w.StackGone() {
		return false, nil // a stack without services still exists; the watch ends when it is gone
	}
	if w.KeepGoing {
		return w.report.Decided(), nil
	}
	if v, failed := w.report.Failure(); failed {
		return false, w.failure(ctx, v)
	}
	for _, v := range w.report.Verdicts {
		w.saveOutput(ctx, v.Task)
	}
	return w.report.Decided(), nil
}

// watchEnded returns the result of a wait whose watch has ended with err.
func (w *waiter) watchEnded(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	switch {
	case cause != nil && (w.progress == nil || errors.Is(cause, context.Canceled)):
		return cause
	case cause != nil:
		return fmt.Errorf("%w: %s", cause, outstanding(*w.progress))
	case err != nil && !client.IsNotFound(err):
		return err
	case w.Goal != api.GoalGone: // a watch ends without an error when the stack is gone
		return w.superseded("removed")
	}
	w.publish(readiness.Report{}.Readiness())
	return nil
}
