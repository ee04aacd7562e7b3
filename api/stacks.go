package api

import (
	"time"

	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// ApplyRequest is the body of PUT /dhow/v1/stacks/{name}.
type ApplyRequest struct {
	Stack   stack.Stack  `json:"stack"`
	Options plan.Options `json:"options"`
	DryRun  bool         `json:"dryRun,omitempty"`
	// Logins of the user for the registries of the stack's images, by host
	// ("docker.io"). They are kept like secrets, for the nodes that pull.
	Logins map[string]stack.RegistryAuth `json:"logins,omitempty"`
	// Pins are the images of the node where the request arrived, by service. It adds them itself.
	Pins map[string]stack.Pin `json:"pins,omitzero"`
	// Node is the host name of that node, which fills it in.
	Node string `json:"node,omitempty"`
	// Found is what that node lacks. It adds it itself.
	Found *stack.Findings `json:"found,omitempty"`
}

// ApplyResponse says what an apply does, or with DryRun would do.
type ApplyResponse struct {
	Plan  *plan.Plan `json:"plan"`
	Index uint64     `json:"index"` // of the state that holds the change; 0 for a dry run
}

// Action is what ControlRequest asks for.
type Action = stack.Action

// The actions on services of a stack.
const (
	ActionStart   = stack.ActionStart
	ActionStop    = stack.ActionStop
	ActionRestart = stack.ActionRestart
	ActionPause   = stack.ActionPause
	ActionUnpause = stack.ActionUnpause
	ActionRemove  = stack.ActionRemove // containers of services of which nothing runs
)

// ControlRequest is the body of POST /dhow/v1/stacks/{name}/control.
type ControlRequest struct {
	Action   Action         `json:"action"`
	Services []string       `json:"services,omitempty"` // empty: all
	Volumes  bool           `json:"volumes,omitempty"`  // with rm: anonymous volumes too
	Grace    *time.Duration `json:"grace,omitempty"`    // nanoseconds between stop signal and kill; absent: the services' own
}

// CopiesResponse is the answer to POST /dhow/v1/stacks/{name}/copies, which has each
// image of the stack that no registry has on two nodes.
type CopiesResponse struct {
	Done bool `json:"done"` // false: ask again, it goes on
}

// ScaleRequest is the body of POST /dhow/v1/stacks/{name}/scale.
type ScaleRequest struct {
	Counts map[string]int `json:"counts"` // replicas by service
}

// StackStatus is a stack, what is wanted of it and what was observed.
type StackStatus = stack.Status

// WatchEnd is the last line of a watch that cannot go on, as when no manager
// leads any more. The answer is cut off after it.
type WatchEnd struct {
	Failed string `json:"failed,omitempty"`
}

// StackNode is a node that tasks of a stack are on.
type StackNode = stack.TaskNode

// ServiceStatus sums up the tasks of one service.
type ServiceStatus = stack.ServiceStatus
