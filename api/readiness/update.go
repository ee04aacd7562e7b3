package readiness

import (
	"cmp"
	"fmt"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// Updates maps each service that is being updated to its update_config, which may be nil.
type Updates map[string]*stack.UpdateRule

// UpdatesOf returns the updates that the steps of a plan or a revision start in s.
func UpdatesOf(steps []plan.Step, s stack.Stack) Updates {
	out := Updates{}
	for _, step := range steps {
		if step.Kind == plan.Service && step.Action == plan.Recreate {
			out[step.Name] = s.Services[step.Name].Deploy.Update
		}
	}
	return out
}

// withUpdate corrects a verdict on the tasks of s by the state of its update.
// With an update_config, the managers decide whether a failed task fails the update.
func (j *judge) withUpdate(s api.ServiceStatus, v Verdict) Verdict {
	rule, tracked := j.Updates[s.Name]
	u := s.Update
	if !tracked || u == nil || j.Goal == api.GoalCreated {
		return v
	}
	taskFailed := v.Phase == api.PhaseFailed
	switch u.State {
	case stack.Updating:
		if rule != nil && (taskFailed || rule.FailureAction == "rollback" || rule.Monitor > 0) {
			return v.undecided(fmt.Sprintf("updating %d/%d", s.Updated, s.Wanted), u.Message)
		}
	case stack.RollbackStarted:
		return v.undecided("rolling back", u.Message)
	case stack.RollbackCompleted:
		return v.failed("the update failed and was rolled back: " + u.Message)
	case stack.RollbackPaused:
		return v.failed("the update failed, and so does its rollback: " + u.Message)
	case stack.UpdatePaused:
		if rule != nil || taskFailed { // otherwise it resumes when the restarting task recovers
			return v.failed(fmt.Sprintf("the update is paused, %d of %d tasks are new: %s", s.Updated, s.Wanted, u.Message))
		}
	}
	return v
}

func (v Verdict) undecided(status, message string) Verdict {
	v.Detail = cmp.Or(message, v.Reason, v.Detail)
	v.Phase, v.Status, v.Reason = api.PhaseWaiting, status, ""
	return v
}

func (v Verdict) failed(reason string) Verdict {
	v.Phase, v.Reason = api.PhaseFailed, reason
	return v
}
