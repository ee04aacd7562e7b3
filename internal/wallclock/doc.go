// Package wallclock is the one place where dhow reads the date.
//
// Use it for a time that is stored, sent, shown, or compared with such a time. That
// clock can jump in either direction, and it differs between machines. Measure
// timeouts and intervals with package time, whose monotonic clock never jumps.
//
// A test turns the clock of a process and its children through [Variable].
//
// The shim links this package, so it must not import os or fmt.
package wallclock
