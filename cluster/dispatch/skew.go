package dispatch

import (
	"time"

	"github.com/dhow-project/dhow/internal/wallclock"
)

// ClockSkew returns how far this node's clock was ahead of the leader's at the last
// heartbeat. It is negative if the clock was behind, and 0 if that is unknown.
func (c *Client) ClockSkew() time.Duration { return time.Duration(c.skew.Load()) }

// noteSkew measures the skew from the answer to a heartbeat.
func (c *Client) noteSkew(a *ack, sent time.Time) {
	var skew time.Duration
	if a.Time != 0 {
		age := wallclock.Since(time.Unix(0, a.Time))
		skew = leastSkew(age, time.Since(sent))
	}
	c.skew.Store(int64(skew))
}

// leastSkew returns the smallest skew that explains the apparent age of an answer. The
// leader read its clock at some point of the round trip, so a delay never counts as skew.
func leastSkew(age, roundTrip time.Duration) time.Duration {
	if age < 0 {
		return age
	}
	return max(age-roundTrip, 0)
}
