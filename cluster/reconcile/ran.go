package reconcile

import (
	"cmp"
	"slices"

	"github.com/dhow-project/dhow/stack"
)

// scaledDown is why tasks go whose slot is not wanted any more: what is made
// there later is new.
const scaledDown = "scaled down"

// ran reports whether a task of a slot ran in the version that is wanted, before
// the one that is to be made: that one replaces it.
func (r *round) ran(s *service, k slotKey) bool {
	if s.ranIn == nil {
		s.ranIn = r.slotsThatRan(s)
	}
	return s.ranIn[k]
}

func (r *round) slotsThatRan(s *service) map[slotKey]bool {
	all := slices.Clone(s.tasks)
	for _, freed := range s.freed {
		all = append(all, freed...)
	}
	if r.in.Past != nil {
		all = append(all, r.in.Past(s.name)...)
	}
	slices.SortStableFunc(all, func(a, b *stack.Task) int { return cmp.Compare(b.Created, a.Created) }) // the latest first
	ran, over := map[slotKey]bool{}, map[slotKey]bool{}
	for _, t := range all {
		k := keyOf(t)
		switch {
		case t.Node == "" || over[k]:
		case !s.current(t) || t.End != nil && t.End.Why == scaledDown:
			over[k] = true // what was before that is another story
		case hasRun(t):
			ran[k] = true
		}
	}
	return ran
}

// hasRun reports whether a task's process ran, by itself and not until a person stopped it.
func hasRun(t *stack.Task) bool {
	state, notStarted, restarts := t.Status.State, t.Status.NotStarted, t.Status.RestartCount
	if t.End != nil {
		state, notStarted, restarts = t.End.State, t.End.NotStarted, t.End.Restarts
	}
	switch state {
	case stack.TaskRunning, stack.TaskCompleted:
		return true
	case stack.TaskFailed:
		return !notStarted
	case stack.TaskReady: // it may be waiting for its first restart, after a reboot for example
		return restarts > 0 || t.Status.Followed == stack.DesiredRun && !t.Status.StoppedByHand()
	}
	return restarts > 0
}
