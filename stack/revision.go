package stack

import "strings"

// Revision is what was applied to a stack at one time, and what became of it.
type Revision struct {
	Number  uint64 `json:"number"`         // from 1
	Time    int64  `json:"time"`           // Unix nanoseconds
	Node    string `json:"node,omitempty"` // host name of the node that was asked
	Back    uint64 `json:"back,omitempty"` // revision that this one brought back; 0: none
	Changes []Step `json:"changes"`
	Result  string `json:"result"`            // completed, rolled back, superseded; while it is under way: in progress, paused, rolling back
	Message string `json:"message,omitempty"` // why Result is not better
	Ended   int64  `json:"ended,omitempty"`   // Unix nanoseconds; 0: it is under way
	Current bool   `json:"current,omitempty"` // it is the last one
}

// StepAction is what a step does. Package plan defines the values.
type StepAction string

// StepKind is what a step is about. Package plan defines the values.
type StepKind string

// Step is one change. Steps are in the order in which they have to happen:
// what is needed before what needs it, removals of users before what they use.
type Step struct {
	Action StepAction `json:"action,omitempty"` // empty in notes
	Kind   StepKind   `json:"kind"`
	Name   string     `json:"name"`           // key in the stack file
	Cause  string     `json:"cause"`          // "image redis:7 -> redis:8; environment LOG_LEVEL changed"
	From   int        `json:"from,omitempty"` // replicas before (Scale, and Recreate when they change too)
	To     int        `json:"to,omitempty"`   // replicas after (Scale, Create and Recreate)

	// Hold, with Scale: tasks that exist stay, those that are made are of the new definition.
	Hold bool `json:"-"`
	// Resume, with Recreate: only tasks of older versions are replaced.
	Resume bool `json:"-"`
}

// String is one line: "service web: recreate: image redis:7 -> redis:8".
func (s Step) String() string {
	parts := []string{string(s.Kind) + " " + s.Name}
	if s.Action != "" {
		parts = append(parts, string(s.Action))
	}
	if s.Cause != "" {
		parts = append(parts, s.Cause)
	}
	return strings.Join(parts, ": ")
}
