// Package deploy turns requests about stacks into commands for the replicated
// state. A deployment passes four stages, each of them once:
//
//	check    is the stack valid, and are its new ports free?      no lock
//	resolve  which bytes do the image names mean?                 no lock
//	         pin images, sum contents, open credentials           write lock
//	plan     what changes, and can the cluster carry it?          write lock
//	record   store all changes and a revision as one command      write lock
//
// Whatever waits for a registry or another node happens before the lock is taken.
// Everything after it builds on one snapshot. Only the end of record writes, so a
// refused deployment leaves nothing behind, and a dry run meets the same refusals.
//
// Rollback takes its resolved stack from a revision and enters at plan. Control,
// Scale and RemoveStack edit stored services and create no revision. No method
// waits for containers: the leader's loop makes the tasks follow the stored state.
package deploy
