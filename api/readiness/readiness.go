package readiness

import (
	"slices"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/stack"
)

// Target says which services must reach which goal.
type Target struct {
	Goal     api.Goal
	Services []string // empty: all

	// AllowIdle accepts a service whose desired state contradicts the goal,
	// such as a stopped one. Otherwise that service fails.
	AllowIdle bool

	// Updates are the rolling updates that must succeed as well. Without
	// them, a service that is healthy after a rollback counts as ready.
	Updates Updates
}

// Covers reports whether a service is part of the target.
func (t Target) Covers(service string) bool {
	return len(t.Services) == 0 || slices.Contains(t.Services, service)
}

// StackGone reports whether the target is the removal of the whole stack.
func (t Target) StackGone() bool { return t.Goal == api.GoalGone && len(t.Services) == 0 }

// Verdict is the judgement of one service.
type Verdict struct {
	api.ServiceReadiness
	Reason string // with PhaseFailed: why

	// Task is a task that has failed, or nil. In PhaseWaiting the managers
	// still decide what follows from that, and may remove its container.
	Task *stack.Task
}

// Report is the judgement of a stack.
type Report struct {
	Verdicts []Verdict     // sorted by service
	Timers   Timers        // for the next call of Judge
	Recheck  time.Duration // if positive, the same status may get another verdict after this time
}

// Judge judges one status in a series. Pass the Timers of the previous report,
// or nil at first. Judge does not modify them.
func Judge(st api.StackStatus, target Target, timers Timers, now time.Time) Report {
	j := judge{Target: target, status: st, clock: clock{now: now, previous: timers, next: Timers{}}}
	return j.report()
}

// Check judges a single status. It has no earlier observations, so it takes the
// age of a task's state from the clock of the task's node. If that clock differs
// from now, a task may settle early, or count as unsettled for up to two seconds
// when now reaches the time of its report. [Judge] has neither limit.
func Check(st api.StackStatus, target Target, now time.Time) api.Readiness {
	j := judge{Target: target, status: st, single: true, clock: clock{now: now, previous: reportedTimers(st.Tasks, now), next: Timers{}}}
	r := j.report().Readiness()
	if st.Removing && target.Goal.Deploys() || target.StackGone() {
		r.Ready = false
	}
	return r
}

// Readiness returns the report in the form that the API sends.
func (r Report) Readiness() api.Readiness {
	out := api.Readiness{Ready: true, Services: make([]api.ServiceReadiness, len(r.Verdicts))}
	for i, v := range r.Verdicts {
		out.Services[i] = v.ServiceReadiness
		out.Ready = out.Ready && v.Phase == api.PhaseReady
	}
	return out
}

// Decided reports whether every service is either ready or has failed.
func (r Report) Decided() bool {
	return !slices.ContainsFunc(r.Verdicts, func(v Verdict) bool { return v.Phase == api.PhaseWaiting })
}

// Failure returns the failed service to blame. It prefers one with a container,
// because a service that failed without one usually just depends on another.
func (r Report) Failure() (cause Verdict, found bool) {
	for _, v := range r.Verdicts {
		if v.Phase != api.PhaseFailed {
			continue
		}
		if v.Task != nil && v.Task.Status.ContainerID != "" {
			return v, true
		}
		cause, found = v, true
	}
	return cause, found
}
