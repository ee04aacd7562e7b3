package readiness

import (
	"fmt"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/stack"
)

// judge holds the inputs of one judgement.
type judge struct {
	Target
	status   api.StackStatus
	clock    clock
	single   bool // the status is not part of a series
	vacating bool // a task of the stack is being removed, which frees resources
}

func (j *judge) report() Report {
	tasks := map[string][]*stack.Task{}
	for i := range j.status.Tasks {
		t := &j.status.Tasks[i]
		tasks[t.Service] = append(tasks[t.Service], t)
		if t.Desired == stack.DesiredRemove && t.Status.State != stack.TaskRemoved && !j.nodeDown(t) {
			j.vacating = true
		}
	}
	var verdicts []Verdict
	for _, s := range j.status.Services {
		switch {
		case j.orphan(s, tasks[s.Name]):
			if j.placed(tasks[s.Name]) > 0 {
				verdicts = append(verdicts, verdict(s, api.PhaseWaiting, "removing"))
			}
		case j.Covers(s.Name):
			verdicts = append(verdicts, j.service(s, j.count(s, tasks[s.Name])))
		}
	}
	return Report{Verdicts: verdicts, Timers: j.clock.next, Recheck: j.clock.recheck}
}

// orphan reports whether s is being removed and the target does not ask for it.
// A deployment is complete only when the containers of its orphans are gone.
func (j *judge) orphan(s api.ServiceStatus, tasks []*stack.Task) bool {
	if !j.Goal.Deploys() || s.Desired != stack.DesiredRemove {
		return false
	}
	// An older leader does not set s.Removing, so any service that still has
	// containers may turn out to be leaving.
	leaving := s.Removing || j.status.Removing || j.placed(tasks) > 0
	return !j.Covers(s.Name) || leaving && len(j.Services) == 0 && !j.AllowIdle
}

func (j *judge) service(s api.ServiceStatus, n tally) Verdict {
	if state := j.contradiction(s); state != "" {
		return j.contradicted(s, state)
	}
	switch j.Goal {
	case api.GoalGone:
		return verdict(s, api.PhaseWaiting, "removing")
	case api.GoalRemoved:
		return readyIf(n.placed == 0, s, "removed", "removing")
	case api.GoalStopped:
		return readyIf(n.alive == 0, s, "stopped", "stopping")
	case api.GoalPaused:
		return readyIf(n.paused >= n.running, s, "paused", "pausing")
	case api.GoalUnpaused:
		return readyIf(n.paused == 0, s, "running", "paused")
	}
	return j.deployment(s, n)
}

// idleStates names the desired states in which a service does not run.
var idleStates = map[stack.Desired]string{stack.DesiredStop: "stopped", stack.DesiredRemove: "removed", stack.DesiredPause: "paused"}

// contradiction names the desired state of s if it rules out the goal.
func (j *judge) contradiction(s api.ServiceStatus) string {
	switch {
	case j.Goal == api.GoalStopped && s.Desired == stack.DesiredRun:
		return "started"
	case j.Goal == api.GoalRunning, j.Goal == api.GoalHealthy:
		return idleStates[s.Desired]
	}
	return ""
}

func (j *judge) contradicted(s api.ServiceStatus, state string) Verdict {
	if j.AllowIdle {
		return verdict(s, api.PhaseReady, state)
	}
	if !j.single {
		state = "was " + state + " meanwhile"
	}
	v := verdict(s, api.PhaseFailed, state)
	v.Reason = state
	return v
}

// deployment judges a service whose tasks must be created, running or healthy.
func (j *judge) deployment(s api.ServiceStatus, n tally) Verdict {
	v := verdict(s, api.PhaseWaiting, j.summary(s, n))
	v.Detail, v.Task = n.message, n.retried
	switch {
	case n.failed != nil:
		v.Phase, v.Task, v.Reason = api.PhaseFailed, n.failed, n.reason
	case n.reached(j.Goal) >= s.Wanted && n.placed <= s.Wanted && s.Moving == 0: // surplus tasks must be gone too
		v.Phase = api.PhaseReady
	}
	v = j.withUpdate(s, v)
	switch {
	case v.Phase == api.PhaseFailed:
		v.Status, v.Detail = "failed", v.Reason
	case v.Phase == api.PhaseReady, v.Detail == "stopped": // "stopped" is left over from before the start
		v.Detail = ""
	}
	return v
}

// summary returns a status such as "running", "waiting 2/3" or "completed".
func (j *judge) summary(s api.ServiceStatus, n tally) string {
	word, reached := string(j.Goal), n.reached(j.Goal)
	switch {
	case s.Wanted == 0:
		return "scaled to 0"
	case n.completed >= s.Wanted:
		word = "completed"
	case reached >= s.Wanted:
	case j.Goal == api.GoalCreated:
		word = "creating"
	case n.running == 0:
		word = "starting"
	case j.Goal == api.GoalHealthy:
		word = "waiting"
	}
	if s.Wanted == 1 {
		return word
	}
	return fmt.Sprintf("%s %d/%d", word, reached, s.Wanted)
}

func verdict(s api.ServiceStatus, phase api.Phase, status string) Verdict {
	return Verdict{ServiceReadiness: api.ServiceReadiness{Name: s.Name, Phase: phase, Status: status}}
}

func readyIf(reached bool, s api.ServiceStatus, ready, waiting string) Verdict {
	if reached {
		return verdict(s, api.PhaseReady, ready)
	}
	return verdict(s, api.PhaseWaiting, waiting)
}
