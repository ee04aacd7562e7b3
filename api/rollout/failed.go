package rollout

import (
	"context"
	"strings"
	"time"

	"github.com/dhow-project/dhow/api/readiness"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

const (
	outputLines   = 20               // of a failed task
	outputTimeout = 10 * time.Second // for reading them once the wait has failed
)

// FailedError says that a service cannot reach the goal.
type FailedError struct {
	Service string
	Reason  string
	Output  Output // of its first failed task; empty if none had a container
}

func (e *FailedError) Error() string { return "service " + e.Service + ": " + e.Reason }

// Output is the end of a task's log.
type Output struct {
	Slot  int
	Lines []string // without line ends
	Err   error    // why the log could not be read to its end
}

// failure builds the error for a failed service. The output usually explains
// the failure, so it is read even if ctx expires at this moment.
func (w *waiter) failure(ctx context.Context, v readiness.Verdict) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), outputTimeout)
	defer cancel()
	w.saveOutput(ctx, v.Task)
	return &FailedError{Service: v.Name, Reason: v.Reason, Output: w.outputs[v.Name]}
}

// saveOutput reads the output of the first failed task of each service. This
// cannot wait for the final verdict, because a rollback removes the container.
func (w *waiter) saveOutput(ctx context.Context, t *stack.Task) {
	if t == nil || t.Status.ContainerID == "" {
		return
	}
	if _, saved := w.outputs[t.Service]; saved {
		return
	}
	var text strings.Builder
	out := Output{Slot: t.Slot}
	out.Err = w.daemon.Logs(ctx, t.Status.ContainerID, runtime.LogOptions{Stdout: true, Stderr: true, Tail: outputLines}, false, &text, &text)
	for line := range strings.Lines(text.String()) {
		out.Lines = append(out.Lines, strings.TrimRight(line, "\r\n"))
	}
	w.outputs[t.Service] = out
}
