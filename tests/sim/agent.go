package sim

import (
	"container/heap"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// Agent simulates a node. It applies its assignments after a delay and reports their status.
type Agent struct {
	node       string
	containers map[string]*container // by task
	cut        bool                  // partitioned; its containers keep running
	dead       bool                  // partitioned, and its containers have stopped
	leaseEnd   time.Time
}

// container is one task on a node.
type container struct {
	slot       slot
	state      stack.TaskState
	follow     stack.Desired
	done       uint64 // Task.Restarts
	fails      bool   // fails as soon as it starts
	job        bool   // completes as soon as it starts
	asked      bool   // an event is queued
	unreported bool   // its last event could not be reported
}

// slot identifies a replica, which should have at most one running container.
type slot struct {
	stack, service string
	number         int
	pin            string
}

// Durations of operations on a node.
const (
	startTime = 300 * time.Millisecond
	stopTime  = 200 * time.Millisecond
	tick      = 50 * time.Millisecond // events are aligned to ticks, so that simultaneous reports share a command
)

// assign receives the desired state of a task; nil means that it was deleted.
func (a *Agent) assign(w *World, id string, t *stack.Task) {
	c := a.containers[id]
	if t == nil || t.Node != a.node {
		if c != nil {
			delete(a.containers, id) // a container without a task is removed at once
		}
		return
	}
	if c == nil {
		c = &container{slot: slot{t.Stack, t.Service, t.Slot, t.Pin}, state: t.Status.State}
		c.fails, c.job = w.behaviour(t)
		a.containers[id] = c
	}
	if !c.behind(t) && !c.unreported || c.asked && t.Desired == c.follow {
		return
	}
	c.follow, c.done, c.asked = t.Desired, t.Restarts, true
	after := startTime + time.Duration(w.rng.IntN(8))*tick
	if t.Desired == stack.DesiredRemove || t.Desired == stack.DesiredStop {
		after = stopTime
	}
	w.events.add(event{at: w.Now.Add(after).Truncate(tick).Add(tick), node: a.node, task: id})
}

// behind reports whether the container differs from the task's desired state.
func (c *container) behind(t *stack.Task) bool {
	switch {
	case t.Desired == stack.DesiredRemove:
		return c.state != stack.TaskRemoved
	case t.Desired != c.follow || t.Restarts > c.done:
		return true
	}
	return c.state < stack.TaskRunning
}

// act executes an event and reports whether there is a new status.
func (a *Agent) act(e event) bool {
	c := a.containers[e.task]
	if c == nil || a.dead || !c.asked {
		return false
	}
	c.asked = false
	switch {
	case c.follow == stack.DesiredRemove:
		c.state = stack.TaskRemoved
	case c.follow == stack.DesiredStop || c.follow == stack.DesiredCreate:
		c.state = stack.TaskReady
	case c.fails:
		c.state = stack.TaskFailed
	case c.job:
		c.state = stack.TaskCompleted
	default:
		c.state = stack.TaskRunning
	}
	return true
}

func (c *container) status(now time.Time) stack.TaskStatus {
	st := stack.TaskStatus{State: c.state, Time: now, Followed: c.follow, Restarts: c.done, ContainerID: "c0ffee"}
	if c.fails && c.state == stack.TaskFailed {
		st.Message, st.ExitCode = "exit code 1", 1
	}
	return st
}

// behaviour reports whether a task's command is "fail" or "job". Any other keeps running.
func (w *World) behaviour(t *stack.Task) (fails, job bool) {
	sv := w.Store.Snapshot().Service(t.Stack, t.Service)
	if sv == nil {
		return false, false
	}
	spec, _ := sv.SpecOf(t.Version)
	if spec == nil || len(spec.Container.Command) == 0 {
		return false, false
	}
	return spec.Container.Command[0] == "fail", spec.Container.Command[0] == "job"
}

// event is something that a node does to a task's container.
type event struct {
	at         time.Time
	node, task string
}

// eventQueue orders events by time, and then by insertion.
type eventQueue struct {
	moments moments
	at      map[time.Time][]event
}

func newEventQueue() eventQueue { return eventQueue{at: map[time.Time][]event{}} }

func (c *eventQueue) add(e event) {
	if _, ok := c.at[e.at]; !ok {
		heap.Push(&c.moments, e.at)
	}
	c.at[e.at] = append(c.at[e.at], e)
}

// first returns the time of the next event, or zero if there is none.
func (c *eventQueue) first() time.Time {
	if len(c.moments) == 0 {
		return time.Time{}
	}
	return c.moments[0]
}

// take removes and returns all events up to now.
func (c *eventQueue) take(now time.Time) (out []event) {
	for len(c.moments) > 0 && !c.moments[0].After(now) {
		at := heap.Pop(&c.moments).(time.Time)
		out = append(out, c.at[at]...)
		delete(c.at, at)
	}
	return out
}

type moments []time.Time

func (m moments) Len() int           { return len(m) }
func (m moments) Less(i, j int) bool { return m[i].Before(m[j]) }
func (m moments) Swap(i, j int)      { m[i], m[j] = m[j], m[i] }
func (m *moments) Push(x any)        { *m = append(*m, x.(time.Time)) }
func (m *moments) Pop() any {
	last := (*m)[len(*m)-1]
	*m = (*m)[:len(*m)-1]
	return last
}
