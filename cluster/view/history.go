package view

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// Results of revisions that have not ended.
const (
	inProgress  = "in progress"
	paused      = "paused"
	rollingBack = "rolling back"
)

// History returns the revisions of a stack, the newest first.
func History(snap *state.Snapshot, name string, now time.Time) ([]stack.Revision, error) {
	s := snap.Stack(name)
	if s == nil {
		return nil, fmt.Errorf("stack %s: %w", name, runtime.ErrNotFound)
	}
	revs := snap.Revisions(name)
	slices.Reverse(revs)
	out := make([]stack.Revision, 0, len(revs))
	for i, r := range revs {
		v := stack.Revision{Number: r.Number, Time: r.Time, Node: r.Node, Back: r.Back, Changes: r.Changes,
			Result: string(r.Outcome), Message: r.Message, Ended: r.Ended, Current: i == 0}
		if r.Outcome == "" {
			v.Result, v.Message, _ = Progress(snap, s, r, now)
		}
		out = append(out, v)
	}
	return out, nil
}

// Progress reports how the latest revision of a stack is doing. If over is true,
// result is its final state.Outcome.
func Progress(snap *state.Snapshot, s *state.Stack, r *state.Revision, now time.Time) (result, message string, over bool) {
	var back, waits []string
	reverting, halted := false, false
	for _, step := range r.Changes {
		if step.Kind != plan.Service || step.Action == plan.Remove {
			continue
		}
		sv := snap.Service(s.Name, step.Name)
		if sv == nil || sv.Removing || sv.Desired != stack.DesiredRun {
			continue // the user has since stopped or removed it
		}
		u := sv.Update
		if u != nil && startedBefore(u, r, now) {
			u = nil // it belongs to an earlier revision
		}
		st := serviceStatus(snap, sv)
		switch {
		case u.Backwards():
			back = append(back, because(sv.Name, u.Message))
			reverting = reverting || u.State != stack.RollbackCompleted
		case u != nil && u.State == stack.UpdatePaused:
			halted = true
			waits = append(waits, because(sv.Name, u.Message))
		case !st.Ready && st.Message != "":
			waits = append(waits, because(sv.Name, st.Message))
		case !st.Ready:
			waits = append(waits, fmt.Sprintf("%s: %d of %d ready", sv.Name, st.Healthy+st.Completed, st.Wanted))
		case shortestUptime(snap, sv, now, true) < stableAfterRestart:
			waits = append(waits, sv.Name+": it has restarted")
		}
	}
	switch {
	case reverting:
		return rollingBack, strings.Join(back, "; "), false
	case halted:
		return paused, strings.Join(waits, "; "), false
	case len(waits) > 0:
		return inProgress, strings.Join(waits, "; "), false
	case len(back) > 0:
		return string(state.RolledBack), strings.Join(back, "; "), true
	}
	return string(state.Done), "", true
}

// Outcomes returns the outcomes of the open revisions that have ended by now, and
// when to ask again if the state does not change (zero: never).
func Outcomes(snap *state.Snapshot, now time.Time) (ended []state.OutcomeChange, again time.Time) {
	for _, r := range snap.OpenRevisions() {
		s := snap.Stack(r.Stack)
		if s == nil || s.Removing {
			continue
		}
		if d := untilStable(snap, r, now); d > 0 {
			if at := now.Add(d); again.IsZero() || at.Before(again) {
				again = at
			}
			continue
		}
		if result, message, over := Progress(snap, s, r, now); over {
			ended = append(ended, state.OutcomeChange{Stack: r.Stack, Number: r.Number, Outcome: state.Outcome(result), Message: message})
		}
	}
	return ended, again
}

// A process in a crash loop runs for a moment after every start. A task without a
// health check therefore counts as stable only after it has run for this long.
const (
	stableAfterStart   = time.Second
	stableAfterRestart = 10 * time.Second
)

// shortestUptime returns the least uptime among the running tasks of a service
// that have no health check, or only among the restarted ones. It ignores start
// times in the future, which come from a node whose clock is ahead.
func shortestUptime(snap *state.Snapshot, sv *state.Service, now time.Time, restarted bool) time.Duration {
	least := time.Duration(math.MaxInt64)
	for _, t := range snap.ServiceTasks(sv.Stack, sv.Name) {
		if t.Status.State != stack.TaskRunning || t.Status.Health != "" || restarted && t.Status.RestartCount == 0 {
			continue
		}
		if age := now.Sub(t.Status.Time); age >= 0 {
			least = min(least, age)
		}
	}
	return least
}

// untilStable returns how much longer the tasks of a revision must run to be stable.
func untilStable(snap *state.Snapshot, r *state.Revision, now time.Time) time.Duration {
	wait := time.Duration(0)
	for _, step := range r.Changes {
		if sv := snap.Service(r.Stack, step.Name); step.Kind == plan.Service && sv != nil {
			wait = max(wait, stableAfterStart-shortestUptime(snap, sv, now, false), stableAfterRestart-shortestUptime(snap, sv, now, true))
		}
	}
	return wait
}

func because(service, why string) string {
	if why == "" {
		return service
	}
	return service + ": " + why
}

// startedBefore reports whether an update is older than a revision. An update from the
// future is older than a revision that was made after the clock was set back.
func startedBefore(u *stack.UpdateStatus, r *state.Revision, now time.Time) bool {
	return u.Started < r.Time || r.Time <= now.UnixNano() && u.Started > now.Add(time.Minute).UnixNano()
}
