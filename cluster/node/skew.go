package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/port"
)

// maxSkew is the largest difference from the leader's clock that is not a problem.
const maxSkew = 30 * time.Second

// reportSkew lists a clock that differs from the leader's among this node's problems.
func (ms *membership) reportSkew(ctx context.Context) error {
	defer ms.n.SetProblems("clock")
	var shown time.Duration
	for sleep(ctx, clockPollInterval) {
		next := skewToShow(shown, ms.client.ClockSkew())
		switch next {
		case shown:
		case 0:
			ms.log.Info("the clock agrees with the leader's again")
			ms.n.SetProblems("clock")
		default:
			ms.log.Warn("the clock differs from the leader's", "ahead", next.Round(time.Second))
			ms.n.SetProblems("clock", skewProblem(next))
		}
		shown = next
	}
	return ctx.Err()
}

// skewToShow returns the skew to report, or 0 for none. It ignores small changes,
// because each report is a write to the replicated state.
func skewToShow(shown, measured time.Duration) time.Duration {
	switch {
	case (measured - shown).Abs() < maxSkew/2:
		return shown
	case measured.Abs() <= maxSkew:
		return 0
	}
	return measured
}

func skewProblem(skew time.Duration) string {
	const day = 24 * time.Hour
	amount, direction := skew.Abs().Round(time.Second).String(), "ahead of"
	if skew.Abs() >= 2*day {
		amount = fmt.Sprintf("%d days", skew.Abs().Round(day)/day)
	}
	if skew < 0 {
		direction = "behind"
	}
	return cluster.SkewLabel + fmt.Sprintf("this node's clock is %s %s the leader's; check both with `timedatectl`", amount, direction)
}

// earliestYear tells a clock that was never set, as on a board without a battery.
const earliestYear = 2020

// otherClock reads the leader's clock or, on the leader, that of another node. It
// returns false if none answers with a clock that was set.
func (ms *membership) otherClock(ctx context.Context) (time.Time, bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*dialTimeout)
	defer cancel()
	if leader := ms.leader(); leader != ms.node {
		date, err := ms.dateOf(ctx, leader)
		return date, err == nil && date.Year() >= earliestYear
	}
	peers := ms.peers()
	for _, i := range rand.Perm(len(peers)) { // so that one wrong clock cannot block every attempt
		p := peers[i]
		if p.Down || ctx.Err() != nil {
			continue
		}
		if date, err := ms.dateOf(ctx, p.ID); err == nil && date.Year() >= earliestYear {
			return date, true
		}
	}
	return time.Time{}, false
}

// dateOf reads a node's clock from the Date header, which every version sends.
func (ms *membership) dateOf(ctx context.Context, node string) (time.Time, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+node+port.RootPath, nil)
	if err != nil {
		return time.Time{}, err
	}
	res, err := ms.port.HTTPClient(node).Do(req)
	if err != nil {
		return time.Time{}, err
	}
	defer res.Body.Close()
	return http.ParseTime(res.Header.Get("Date"))
}
