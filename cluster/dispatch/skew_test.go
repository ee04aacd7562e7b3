package dispatch

import (
	"testing"
	"time"
)

func TestADelayedAnswerIsNoSkew(t *testing.T) {
	for _, c := range []struct{ age, roundTrip, want time.Duration }{
		{time.Minute, 2 * time.Minute, 0},
		{time.Hour + time.Second, time.Second, time.Hour},
		{-time.Hour, time.Second, -time.Hour},
	} {
		if got := leastSkew(c.age, c.roundTrip); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
