package stack

// Status is a stack, what is wanted of it and what was observed.
type Status struct {
	Stack    Stack           `json:"stack,omitzero"` // as last applied, without the content of secrets and configs; a watch leaves it out when it is as in the line before
	Services []ServiceStatus `json:"services"`       // sorted by name
	Tasks    []Task          `json:"tasks"`          // sorted by service and slot
	Removing bool            `json:"removing,omitempty"`
	Revision uint64          `json:"revision,omitempty"` // the last one of its history; 0: not known
	Index    uint64          `json:"index"`              // of the last change to any of this, or to a node
	Created  int64           `json:"created"`            // Unix nanoseconds
	Updated  int64           `json:"updated"`            // of the last apply, Unix nanoseconds

	Several bool                `json:"several,omitempty"` // the cluster has more than one node
	Nodes   map[string]TaskNode `json:"nodes,omitempty"`   // those that tasks are on, by ID; empty for one node alone
}

// TaskNode is a node that tasks of a stack are on.
type TaskNode struct {
	Hostname string `json:"hostname"`
	Down     bool   `json:"down,omitempty"`
}

// ServiceStatus sums up the tasks of one service.
type ServiceStatus struct {
	Name      string  `json:"name"`
	Mode      Mode    `json:"mode,omitempty"`
	Image     string  `json:"image,omitempty"`
	Desired   Desired `json:"desired"`          // run, stop, pause, remove
	Wanted    int     `json:"wanted"`           // tasks that should exist
	Running   int     `json:"running"`          // of the current version
	Healthy   int     `json:"healthy"`          // running, and healthy or without a health check
	Completed int     `json:"completed"`        // ended with exit code 0 and not to be restarted
	Failed    int     `json:"failed"`           // ended otherwise, or cannot be started
	Updated   int     `json:"updated"`          // tasks of the current version
	Moving    int     `json:"moving,omitempty"` // tasks that have to leave their node, which is drained or fits no more
	Version   uint64  `json:"version"`
	Hash      string  `json:"hash"`
	Ready     bool    `json:"ready"`             // all wanted tasks are of the current version and healthy, or completed
	Message   string  `json:"message,omitempty"` // what it waits for, or why it failed

	// Removing means that the service is leaving the stack. Desired is also "remove"
	// for a service that only loses its containers. Older leaders never set Removing.
	Removing bool `json:"removing,omitempty"`

	Update *UpdateStatus `json:"update,omitempty"` // of the last update; nil: there has been none

	Addresses []TaskAddress `json:"addresses,omitempty"` // virtual ones, by network
	Ports     []uint16      `json:"ports,omitempty"`     // host ports chosen for its ingress ports that name none, in their order; 0: none yet
}

// Location says where the container of a task is.
type Location struct {
	Node      string `json:"node"`                // ID
	Container string `json:"container,omitempty"` // ID; empty until the node has reported it
	Name      string `json:"name,omitempty"`
	Task      string `json:"task,omitempty"` // ID
}
