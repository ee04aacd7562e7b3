package view

import (
	"fmt"

	"github.com/dhow-project/dhow/cluster/schedule"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Stacks returns the status of every stack, sorted by name.
func Stacks(snap *state.Snapshot) []stack.Status {
	var out []stack.Status
	for _, s := range snap.Stacks() {
		out = append(out, stackStatus(snap, s, 0))
	}
	return out
}

// Stack returns the status of one stack, or runtime.ErrNotFound.
func Stack(snap *state.Snapshot, name string) (stack.Status, error) {
	s := snap.Stack(name)
	if s == nil {
		return stack.Status{}, fmt.Errorf("stack %s: %w", name, runtime.ErrNotFound)
	}
	return stackStatus(snap, s, 0), nil
}

// StackSince returns the status of a stack if it changed after index, and false
// otherwise, which is cheap. It omits the definition unless that changed too. A
// removed stack yields runtime.ErrNotFound.
func StackSince(snap *state.Snapshot, name string, index uint64) (stack.Status, bool, error) {
	s := snap.Stack(name)
	switch {
	case s == nil:
		return stack.Status{}, false, fmt.Errorf("stack %s: %w", name, runtime.ErrNotFound)
	case changedAt(snap, s) <= index:
		return stack.Status{}, false, nil
	}
	return stackStatus(snap, s, index), true, nil
}

// changedAt returns the index at which a stack's status last changed. Changes to
// nodes count, because they decide how many tasks are wanted and which are lost.
// A node can fail without any task record changing, and a client that waits for
// its tasks to end must still be woken.
func changedAt(snap *state.Snapshot, s *state.Stack) uint64 { return max(s.Index, snap.Fleet()) }

// stackStatus includes the definition if since is 0 or it changed after since.
func stackStatus(snap *state.Snapshot, s *state.Stack, since uint64) stack.Status {
	st := stack.Status{Removing: s.Removing, Index: changedAt(snap, s), Created: s.Created, Updated: s.Updated}
	if last := snap.LastRevision(s.Name); last != nil {
		st.Revision = last.Number
	}
	if since == 0 || s.Defined > since {
		st.Stack = Definition(snap, s)
	}
	for _, sv := range snap.Services(s.Name) {
		st.Services = append(st.Services, serviceStatus(snap, sv))
	}
	for _, t := range snap.Tasks(s.Name) {
		st.Tasks = append(st.Tasks, *t)
	}
	return st
}

func serviceStatus(snap *state.Snapshot, sv *state.Service) stack.ServiceStatus {
	st := stack.ServiceStatus{
		Name: sv.Name, Mode: sv.Spec.Mode, Image: sv.Spec.Container.Image, Desired: sv.Desired,
		Version: sv.Version, Hash: sv.Hash, Wanted: wantedTasks(snap, sv), Update: sv.Update, Addresses: sv.Addresses, Ports: sv.Ports,
	}
	if sv.Removing {
		st.Desired, st.Removing = stack.DesiredRemove, true
	}
	st.Message = sv.Spec.Unkept()
	ready, old := 0, 0
	job := sv.Spec.Mode == stack.ReplicatedJob || sv.Spec.Mode == stack.GlobalJob
	for _, t := range snap.ServiceTasks(sv.Stack, sv.Name) {
		if st.Message == "" && t.Status.Message != "" {
			st.Message = t.Status.Message
		}
		if lost(snap, t) {
			continue
		}
		if t.Desired != stack.DesiredRemove && t.Status.State < stack.TaskCompleted && misplaced(snap, sv, t) {
			st.Moving++
		}
		if t.Version != sv.Version && !sv.Update.Held() || t.Desired == stack.DesiredRemove {
			old += count(t.Version != sv.Version && t.Node != "" && t.Status.State < stack.TaskCompleted)
			continue
		}
		st.Updated += count(t.Version == sv.Version)
		behind := max(t.Wanted, t.Restarts) > t.Status.Restarts && t.Node != ""
		switch t.Status.State {
		case stack.TaskRunning:
			st.Running++
			if h := t.Status.Health; h == "" || h == "healthy" {
				st.Healthy++
				ready += count(!behind && !job && !replacing(snap, t))
			}
		case stack.TaskCompleted:
			st.Completed++
			ready += count(!behind)
		case stack.TaskFailed:
			st.Failed++
		}
	}
	st.Ready = sv.Desired == stack.DesiredRun && !sv.Removing && ready >= st.Wanted && old == 0 && st.Moving == 0
	return st
}

// replacing reports whether the task that t replaces is still wanted.
func replacing(snap *state.Snapshot, t *stack.Task) bool {
	if t.Replaces == "" {
		return false
	}
	other := snap.Task(t.Replaces)
	return other != nil && other.Desired != stack.DesiredRemove && !lost(snap, other)
}

// misplaced reports whether a task's node is drained or no longer meets the constraints.
func misplaced(snap *state.Snapshot, sv *state.Service, t *stack.Task) bool {
	n := snap.Node(t.Node)
	return n != nil && (n.Availability == stack.Drain || schedule.Fits(&sv.Spec, n) != "")
}

// lost reports whether the state of a task is unknown because its node is down.
func lost(snap *state.Snapshot, t *stack.Task) bool {
	if t.Node == "" || t.Status.State == stack.TaskCompleted {
		return false
	}
	n := snap.Node(t.Node)
	return n == nil || n.Down
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// wantedTasks returns the number of tasks that a service should have.
func wantedTasks(snap *state.Snapshot, sv *state.Service) int {
	switch {
	case sv.Removing || sv.Desired == stack.DesiredRemove:
		return 0
	case sv.Spec.Mode != stack.Global && sv.Spec.Mode != stack.GlobalJob:
		return sv.Spec.Replicas
	}
	n := 0
	for _, node := range snap.Nodes() {
		n += count(node.Availability == stack.Active && !node.Down && schedule.Fits(&sv.Spec, node) == "")
	}
	return n
}
