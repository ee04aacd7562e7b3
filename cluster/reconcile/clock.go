package reconcile

import "time"

// maxSkew is how far the clock of an earlier leader may have been ahead without
// having been wrong.
const maxSkew = int64(time.Minute)

// misdated reports whether a stored time is from before the clock was set back. Its
// age is unknown, and it counts as long ago.
func misdated(at, now int64) bool { return at > now+maxSkew }

// within reports whether a stored time is less than d ago.
func within(d time.Duration, at, now int64) bool { return at > now-int64(d) && !misdated(at, now) }
