package wallclock

import "time"

// minJump is the smallest step that counts as a jump.
const minJump = 100 * time.Millisecond

// Reading is the date at one instant of the monotonic clock.
type Reading struct {
	Time time.Time

	before, after time.Time // monotonic; the process may stall between them
}

// Read reads both clocks.
func Read() Reading {
	before := time.Now()
	now := Now()
	return Reading{Time: now, before: before, after: time.Now()}
}

// JumpSince returns how far the clock was set forward since an earlier reading, or a
// negative duration if it was set back. A suspend counts as a jump forward.
func (r Reading) JumpSince(old Reading) time.Duration {
	shown := r.Time.Sub(old.Time)
	least, most := r.before.Sub(old.after), r.after.Sub(old.before)
	jump := shown - min(max(shown, least), most)
	if jump.Abs() < minJump {
		return 0
	}
	return jump
}

// Monotonic converts a date to an instant of package time, which jumps after the
// reading do not move. The zero time stays zero.
func (r Reading) Monotonic(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return r.after.Add(t.Sub(r.Time))
}
