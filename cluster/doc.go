// Package cluster is one manager. It opens the replicated state, admits and tracks
// nodes, and runs the leader's loops.
//
//	Deploy, Control, Scale --> deploy ------------------> command --> consensus --> state
//	Run, on the leader ------> loop (reconcile, schedule) --^                         |
//	Report, from agents ------------------------------------^                         |
//	Stacks, History, Core <--- view <------------------------------------- snapshot <-+
//
// A command carries its own time and IDs, so all managers store the same bytes. A
// command that depends on the current state is built under the write lock; see
// writer. Reads use the local copy of the state.
package cluster
