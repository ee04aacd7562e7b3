package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/api/readiness"
	"github.com/dhow-project/dhow/api/rollout"
	"github.com/dhow-project/dhow/internal/progress"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

const (
	drainTimeout = 2 * time.Second  // for the last output after all containers have stopped
	killTimeout  = 10 * time.Second // for containers that were killed
)

// foregroundFlags are the flags of an up without --detach.
type foregroundFlags struct {
	abortOnExit, abortOnFailure bool
	exitCodeFrom                string
	logStyle
}

func (f foregroundFlags) aborts() bool {
	return f.abortOnExit || f.abortOnFailure || f.exitCodeFrom != ""
}

// foreground is an up without --detach, after its stack has been applied.
type foreground struct {
	app      *app
	client   *client.Client
	flags    upFlags
	wait     rollout.Options
	attached []string  // services whose output is printed
	since    time.Time // earlier output belongs to an earlier up
	develop  *session  // nil without --watch
}

// containerExit is the cause of an abort by --abort-on-container-exit and similar flags.
type containerExit struct{ task *stack.Task }

func (e containerExit) Error() string {
	return fmt.Sprintf("%s-%d ended with exit code %d", e.task.Service, e.task.Slot, e.task.Status.ExitCode)
}

// run prints the output of the services until nothing runs any more. An
// interrupt or an abort stops the services first.
func (f *foreground) run(ctx context.Context) error {
	attached, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	if f.flags.aborts() {
		go func() {
			// The logs watch the same stack, and report it if that fails.
			if t, _ := rollout.FirstExit(attached, f.client, f.wait, f.flags.abortOnFailure); t != nil {
				abort(containerExit{t})
			}
		}()
	}
	started := f.wait
	started.KeepGoing = true
	if err := f.app.await(attached, f.client, started); err != nil && attached.Err() == nil {
		return err
	}
	if f.develop != nil {
		defer f.watchFiles(attached)()
	}
	detached, cancel := context.WithCancel(context.WithoutCancel(ctx)) // output continues while the services stop
	defer cancel()
	logs := make(chan error, 1)
	go func() {
		opt := follow.LogOptions{Stack: f.wait.Stack, Services: f.attached, Since: f.since, Follow: true, UntilStopped: f.develop == nil}
		logs <- f.app.printLogs(detached, opt, f.flags.logStyle)
	}()
	select {
	case err := <-logs:
		if err != nil {
			return err
		}
		return f.result(ctx)
	case <-attached.Done():
		return f.shutDown(detached, context.Cause(attached), logs)
	}
}

// watchFiles runs the session of --watch until stop is called.
func (f *foreground) watchFiles(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := f.develop.run(ctx, f.client, developFlags{prune: true, quiet: f.flags.images.quietBuild}); err != nil && ctx.Err() == nil {
			f.app.warn([]string{"files are not watched any more: " + err.Error()})
		}
	}()
	return func() { cancel(); <-ended }
}

// shutDown stops the services after an interrupt or an abort and returns the exit code.
func (f *foreground) shutDown(ctx context.Context, cause error, logs <-chan error) error {
	exit, aborted := errors.AsType[containerExit](cause)
	if aborted {
		say(f.app.err, "%s\n", exit)
	}
	if err := f.stop(ctx); err != nil {
		return err
	}
	select {
	case err := <-logs:
		if err != nil {
			f.app.warn([]string{"logs: " + err.Error()})
		}
	case <-time.After(drainTimeout):
	}
	if !aborted {
		return exitError(130)
	}
	return f.exitCode(ctx, exit.task)
}

// result returns the outcome of an up whose containers have all exited by themselves.
func (f *foreground) result(ctx context.Context) error {
	st, err := f.client.Stack(ctx, f.wait.Stack)
	if client.IsNotFound(err) {
		return nil // taken down meanwhile
	}
	if err != nil {
		return err
	}
	if t := readiness.Exited(st, f.wait.Target, f.flags.abortOnFailure); t != nil && f.flags.aborts() {
		return f.exitCode(ctx, t)
	}
	return readiness.TaskError(st, f.wait.Target)
}

// exitCode returns the exit code of the task that ended the up, or that of --exit-code-from.
func (f *foreground) exitCode(ctx context.Context, t *stack.Task) error {
	code := t.Status.ExitCode
	if service := f.flags.exitCodeFrom; service != "" {
		st, err := f.client.Stack(context.WithoutCancel(ctx), f.wait.Stack)
		if err != nil {
			return err
		}
		if code, err = readiness.ExitCode(st, service); err != nil {
			return err
		}
	}
	if code != 0 {
		return exitError(code)
	}
	return nil
}

// stop stops the services. Another interrupt kills them.
func (f *foreground) stop(ctx context.Context) error {
	name, services := f.wait.Stack, f.wait.Services
	say(f.app.err, "stopping %s (Ctrl-C again kills)\n", name)
	graceful, cancel := untilAgain(ctx)
	defer cancel()
	err := f.client.ControlStack(graceful, name, api.ControlRequest{Action: api.ActionStop, Services: services, Grace: f.flags.grace.value()})
	if client.IsNotFound(err) {
		return nil
	}
	if err == nil { // progress is printed as plain lines, because the logs share the terminal
		err = f.app.awaitWith(graceful, f.client, waitFor(api.GoalStopped, name, services), progress.Options{})
	}
	if graceful.Err() == nil {
		return err
	}
	return f.kill(ctx)
}

func (f *foreground) kill(ctx context.Context) error {
	say(f.app.err, "killing %s\n", f.wait.Stack)
	list, err := f.app.containers(ctx, f.wait.Stack, f.wait.Services, false)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, killTimeout, fmt.Errorf("still running %s after SIGKILL", killTimeout))
	defer cancel()
	var waits []<-chan client.Waited
	for _, ct := range list {
		ended, err := f.client.WaitContainer(ctx, ct.ID, runtime.WaitNotRunning)
		if err == nil {
			waits = append(waits, ended)
			err = f.client.KillContainer(ctx, ct.ID, "KILL")
		}
		if err != nil && !f.app.vanished(ct, err) {
			return err
		}
	}
	for _, ended := range waits {
		<-ended
	}
	return context.Cause(ctx)
}
