package stack

// Action is an operation on the services of a deployed stack.
type Action string

// The actions.
const (
	ActionStart   Action = "start"   // starts stopped services and their dependencies
	ActionStop    Action = "stop"    // stops the containers and keeps them
	ActionRestart Action = "restart" // also restarts the dependents that ask for it
	ActionPause   Action = "pause"
	ActionUnpause Action = "unpause"
	ActionRemove  Action = "rm" // removes the containers of services that have no running task
)
