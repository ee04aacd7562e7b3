package api

// Goal is a condition that the services of a stack can reach.
type Goal string

// The goals. A task that has completed counts as running and as healthy.
const (
	GoalCreated  Goal = "created"  // every task has a container
	GoalRunning  Goal = "running"  // every task runs
	GoalHealthy  Goal = "healthy"  // every task passes its health check, or has none and has run for a second
	GoalStopped  Goal = "stopped"  // no task runs
	GoalPaused   Goal = "paused"   // every running task is frozen
	GoalUnpaused Goal = "unpaused" // no task is frozen
	GoalRemoved  Goal = "removed"  // no container is left, but the service stays in the stack
	GoalGone     Goal = "gone"     // the service is no longer part of the stack
)

// Goals lists all goals.
func Goals() []Goal {
	return []Goal{GoalCreated, GoalRunning, GoalHealthy, GoalStopped, GoalPaused, GoalUnpaused, GoalRemoved, GoalGone}
}

// Deploys reports whether the goal is one that a deployment works towards.
func (g Goal) Deploys() bool { return g == GoalCreated || g == GoalRunning || g == GoalHealthy }

// Readiness says how far a stack is from a goal. It is the answer of
// GET /dhow/v1/stacks/{name}/ready and a progress line of .../wait.
type Readiness struct {
	Ready    bool               `json:"ready"` // every service has reached the goal
	Services []ServiceReadiness `json:"services"`
}

// ServiceReadiness says how far one service is from a goal. Programs should
// look at Phase. Status and Detail are for people, and their wording may change.
type ServiceReadiness struct {
	Name   string `json:"name"`
	Phase  Phase  `json:"phase"`
	Status string `json:"status"`           // "starting 0/3", "healthy"
	Detail string `json:"detail,omitempty"` // what the service waits for, or why it failed
}

// Phase is the position of a service relative to a goal.
type Phase string

// The phases.
const (
	PhaseWaiting Phase = "waiting"
	PhaseReady   Phase = "ready"
	PhaseFailed  Phase = "failed" // it will not reach the goal without a change
)

// WaitEnd is the last line of GET /dhow/v1/stacks/{name}/wait.
type WaitEnd struct {
	Result  WaitResult `json:"result"`
	Failed  string     `json:"failed,omitempty"`  // the reason, for every result but WaitReady
	Service string     `json:"service,omitempty"` // with WaitFailed: the service that failed
	Output  []string   `json:"output,omitempty"`  // with WaitFailed: the last lines of its failed task
}

// WaitResult says how a wait ended.
type WaitResult string

// The results.
const (
	WaitReady      WaitResult = "ready"
	WaitFailed     WaitResult = "failed"     // a service failed, or its update was paused or rolled back
	WaitSuperseded WaitResult = "superseded" // another request changed or removed the stack
	WaitTimeout    WaitResult = "timeout"
	WaitUnknown    WaitResult = "unknown" // the stack can no longer be watched, for example without a leader
)
