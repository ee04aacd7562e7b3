package readiness

import (
	"fmt"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/stack"
)

// Exited returns a current task of the target that has exited without being
// asked to, or nil. With failedOnly it ignores tasks that completed.
func Exited(st api.StackStatus, target Target, failedOnly bool) *stack.Task {
	current := map[string]uint64{}
	for _, s := range st.Services {
		current[s.Name] = s.Version
	}
	for i := range st.Tasks {
		t := &st.Tasks[i]
		if !target.Covers(t.Service) || t.Version != current[t.Service] || t.Desired != stack.DesiredRun || restartPending(t) {
			continue
		}
		if t.Status.State == stack.TaskFailed || t.Status.State == stack.TaskCompleted && !failedOnly {
			return t
		}
	}
	return nil
}

// ExitCode returns the first non-zero exit code among the containers of a
// service, or 0. It returns an error if the service has no container.
func ExitCode(st api.StackStatus, service string) (int, error) {
	ran := false
	for _, t := range st.Tasks {
		if t.Service != service || t.Status.ContainerID == "" {
			continue
		}
		if t.Status.ExitCode != 0 {
			return t.Status.ExitCode, nil
		}
		ran = true
	}
	if !ran {
		return 0, fmt.Errorf("service %s did not run: it has no exit code", service)
	}
	return 0, nil
}

// TaskError describes the first task of the target that should run but has
// failed. It returns nil if there is none.
func TaskError(st api.StackStatus, target Target) error {
	for _, t := range st.Tasks {
		if target.Covers(t.Service) && t.Desired == stack.DesiredRun && t.Status.State == stack.TaskFailed {
			return fmt.Errorf("service %s: %s", t.Service, failureReason(&t))
		}
	}
	return nil
}
