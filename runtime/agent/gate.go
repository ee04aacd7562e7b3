package agent

import (
	"context"
	"fmt"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Gate orders the starts that follow a reboot. The managers order all other starts.
type Gate interface {
	// WaitsFor names what a service still needs, such as "db to be healthy", or returns "".
	WaitsFor(ctx context.Context, stack, service string) string
}

// dependencyError says that a task may not start yet.
type dependencyError struct{ what string }

func (e *dependencyError) Error() string { return fmt.Sprintf("%s %s", errWaiting, e.what) }
func (e *dependencyError) Unwrap() error { return errWaiting }

// passGate returns a *dependencyError if act would start a container too early.
func (a *Agent) passGate(act Action, j job, c *runtime.Container) error {
	gated := act == Release || act == Start && newDependant(j.assignment, c) && a.cfg.Booting()
	if !gated || a.cfg.Gate == nil {
		return nil
	}
	what := a.cfg.Gate.WaitsFor(j.wanted, j.assignment.Task.Stack, j.assignment.Task.Service)
	if j.wanted.Err() != nil {
		return context.Cause(j.wanted)
	}
	if what != "" {
		return &dependencyError{what}
	}
	return nil
}

// newDependant reports whether c has dependencies and has never run. Just after a
// power cut, the managers may not have waited for them: they trust stored health,
// and they replace the tasks of a machine that boots slowly at once.
func newDependant(as stack.Assignment, c *runtime.Container) bool {
	return as.Service != nil && len(as.Service.DependsOn) > 0 && c.State.Status == runtime.Created
}

// Statuses reads the statuses of a stack's tasks from the engine, by task ID. It
// needs no running agent.
func Statuses(ctx context.Context, e Engine, stackName string) (map[string]stack.TaskStatus, error) {
	list, err := e.List(ctx, runtime.Filter{All: true, Labels: map[string]string{LabelTask: "", "com.docker.compose.project": stackName}})
	if err != nil {
		return nil, fmt.Errorf("list containers of stack %s: %w", stackName, err)
	}
	out := make(map[string]stack.TaskStatus, len(list))
	for i := range list {
		out[list[i].Spec.Labels[LabelTask]] = status(stack.Task{Desired: stack.DesiredRun}, &list[i])
	}
	return out, nil
}
