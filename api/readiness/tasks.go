package readiness

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/stack"
)

// crashLimit is the number of restarts after which a task is no longer expected
// to become healthy.
const crashLimit = 3

// tally sums up the tasks of one service on the nodes that are up.
type tally struct {
	placed, alive                                int // tasks of any version that have a node, and that run
	created, running, healthy, completed, paused int // tasks of the current version

	message string      // the first explanation that the service or a task gives
	retried *stack.Task // failed to start, but may get another node
	failed  *stack.Task // cannot succeed
	reason  string      // why it cannot
}

// reached returns the number of tasks that meet a deployment's goal.
func (n *tally) reached(goal api.Goal) int {
	switch goal {
	case api.GoalCreated:
		return n.created
	case api.GoalRunning:
		return n.running + n.completed
	case api.GoalHealthy:
		return n.healthy + n.completed
	}
	return 0
}

func (n *tally) fail(t *stack.Task, reason string) { n.failed, n.reason = t, reason }

// nodeDown reports whether the node of t is down. The last status of such a
// task is stale, and its container cannot be removed until the node returns.
func (j *judge) nodeDown(t *stack.Task) bool { return j.status.Nodes[t.Node].Down }

// placed counts the tasks that still occupy a node that is up.
func (j *judge) placed(tasks []*stack.Task) (n int) {
	for _, t := range tasks {
		if t.Node != "" && t.Status.State != stack.TaskRemoved && !j.nodeDown(t) {
			n++
		}
	}
	return n
}

func (j *judge) count(s api.ServiceStatus, tasks []*stack.Task) tally {
	n := tally{placed: j.placed(tasks), message: s.Message}
	for _, t := range tasks {
		wanted := t.Desired != stack.DesiredRemove
		if j.nodeDown(t) {
			if wanted {
				n.message = cmp.Or(n.message, "node "+j.status.Nodes[t.Node].Hostname+" is down")
			}
			continue
		}
		if t.Status.State == stack.TaskRunning {
			n.alive++
		}
		if wanted && (t.Version == s.Version || s.Update.Held()) {
			n.message = cmp.Or(n.message, t.Status.Message)
			j.countCurrent(&n, t)
		}
	}
	return n
}

// countCurrent adds a task of the current version.
func (j *judge) countCurrent(n *tally, t *stack.Task) {
	if t.Status.ContainerID != "" {
		n.created++
	}
	if t.Status.Paused {
		n.paused++
	}
	if restartPending(t) {
		return
	}
	switch t.Status.State {
	case stack.TaskCompleted:
		n.completed++
	case stack.TaskRunning:
		j.countRunning(n, t)
	case stack.TaskFailed:
		if j.mayMove(t) {
			n.retried = t
		} else {
			n.fail(t, failureReason(t))
		}
	case stack.TaskPending:
		if j.unschedulable(t) {
			n.fail(t, t.Status.Message)
		}
	default:
		if j.Goal == api.GoalHealthy && t.Status.RestartCount >= crashLimit {
			n.fail(t, fmt.Sprintf("restarted %d times, last exit code %d", t.Status.RestartCount, t.Status.ExitCode))
		}
	}
}

func (j *judge) countRunning(n *tally, t *stack.Task) {
	n.running++
	if j.Goal != api.GoalHealthy {
		return
	}
	switch t.Status.Health {
	case "starting":
	case "healthy":
		n.healthy++
	case "unhealthy":
		n.fail(t, strings.TrimSuffix("its container is unhealthy: "+t.Status.Message, ": "))
	default: // no health check
		if j.clock.settled(t) {
			n.healthy++
		}
	}
}

// mayMove reports whether a task that its node could not start may still go to
// another node. The managers need a moment to schedule that retry.
func (j *judge) mayMove(t *stack.Task) bool {
	return j.status.Several && t.Status.NotStarted && (t.Retry != 0 || !j.clock.settled(t))
}

// unschedulable reports whether the only node has no room for a task. In a
// cluster a node may free resources or join, so only the caller's timeout applies.
func (j *judge) unschedulable(t *stack.Task) bool {
	return !j.status.Several && !j.vacating && strings.Contains(t.Status.Message, stack.NoNodeFits) && j.clock.settled(t)
}

// restartPending reports whether the status of t predates a requested start or restart.
func restartPending(t *stack.Task) bool {
	return (t.Node != "" || t.Status.ContainerID != "") && max(t.Wanted, t.Restarts) > t.Status.Restarts
}

func failureReason(t *stack.Task) string {
	return cmp.Or(t.Status.Message, fmt.Sprintf("ended with exit code %d", t.Status.ExitCode))
}
