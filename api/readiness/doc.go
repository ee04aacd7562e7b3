// Package readiness judges how far a stack is from a goal, such as "every
// service is healthy", and whether it can still get there.
//
// The package is pure: the status of the stack, the time and the timers of the
// previous judgement are arguments. Use [Check] for one status. Package rollout
// calls [Judge] for each status of a watch.
//
//	tasks -> tally -> verdict on a service -> state of its update -> Report
package readiness
