package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/readiness"
	"github.com/dhow-project/dhow/api/rollout"
	"github.com/dhow-project/dhow/internal/progress"
)

// waitFor returns the options to wait until services reach a goal. A command
// that names no service has not asked a stopped one to run.
func waitFor(goal api.Goal, stackName string, services []string) rollout.Options {
	return rollout.Options{Stack: stackName, Target: readiness.Target{Goal: goal, Services: services, AllowIdle: len(services) == 0}}
}

// withWaitTimeout applies --wait-timeout. The error reads "not STATE after 10s".
func withWaitTimeout(ctx context.Context, timeout seconds, state string) (context.Context, context.CancelFunc) {
	limit := timeout.value()
	if limit == nil || *limit <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, *limit, fmt.Errorf("not %s after %s", state, *limit))
}

var progressStates = map[api.Phase]progress.State{api.PhaseWaiting: progress.Working, api.PhaseReady: progress.Done, api.PhaseFailed: progress.Failed}

// await waits for a rollout and shows its progress.
func (a *app) await(ctx context.Context, c *client.Client, w rollout.Options) error {
	return a.awaitWith(ctx, c, w, progress.Options{TTY: a.fancy(a.err), Width: func() int { return width(a.err) }})
}

func (a *app) awaitWith(ctx context.Context, c *client.Client, w rollout.Options, style progress.Options) error {
	display := progress.New(a.err, style)
	w.OnProgress = func(r api.Readiness) {
		for _, s := range r.Services {
			display.Set(s.Name, progress.Item{Name: s.Name, Status: s.Status, Detail: s.Detail, State: progressStates[s.Phase]})
		}
	}
	w.OnSuperseded = func(by *rollout.SupersededError) { say(a.err, "note: %s\n", by) }
	err := rollout.Wait(ctx, c, w)
	display.Close()

	var failed *rollout.FailedError
	var superseded *rollout.SupersededError
	switch {
	case errors.As(err, &failed):
		a.printLastOutput(failed.Service, failed.Output)
	case errors.As(err, &superseded) && superseded.Revision != 0:
		return hinted{err, "dhow history " + w.Stack}
	case errors.Is(err, context.Canceled) && !w.KeepGoing: // a foreground up keeps going, and stops its stack at Ctrl-C
		say(a.err, "interrupted, but stack %s goes on with what was asked; see dhow -p %s ps\n", w.Stack, w.Stack)
	}
	return err
}

func (a *app) printLastOutput(service string, out rollout.Output) {
	if len(out.Lines) == 0 && out.Err == nil {
		return
	}
	say(a.err, "last output of %s-%d:\n", service, out.Slot)
	for _, line := range out.Lines {
		say(a.err, "  | %s\n", line)
	}
	if out.Err != nil {
		say(a.err, "  (not readable: %v)\n", out.Err)
	}
}
