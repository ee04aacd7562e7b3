// Package binding decides which copy of a named volume the cluster's services use.
//
// Every node reports its volumes (stack.Disk). The leader stores each of them as a
// state.VolumeCopy. A state.Volume is the binding: it names the one copy that tasks are
// placed on.
//
//	reports --Record--> copies --TakeOver--> binding <--To, Replace, Forget-- placement, users
//
// A binding moves by itself only to the same volume, and never away from a live node
// that has it. All functions are pure: they return changes and the caller stores them.
// ADR 27 gives the reasons.
package binding
