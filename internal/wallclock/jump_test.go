package wallclock

import (
	"testing"
	"time"
)

func TestJumpsAreToldFromStalls(t *testing.T) {
	base := time.Unix(1000, 0)
	reading := func(before, date, after time.Duration) Reading {
		return Reading{Time: base.Add(date), before: base.Add(before), after: base.Add(after)}
	}
	const s = time.Second
	for name, c := range map[string]struct {
		old, now Reading
		want     time.Duration
	}{
		"time passes":         {reading(0, 0, 0), reading(s, s, s), 0},
		"forward":             {reading(0, 0, 0), reading(s, time.Hour+s, s), time.Hour},
		"back":                {reading(0, 0, 0), reading(s, s-time.Hour, s), -time.Hour},
		"stalls between them": {reading(0, 0, 5*s), reading(6*s, 9*s, 9*s), 0},
		"stalls around them":  {reading(0, 5*s, 5*s), reading(6*s, 6*s, 9*s), 0},
	} {
		if got := c.now.JumpSince(c.old); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
