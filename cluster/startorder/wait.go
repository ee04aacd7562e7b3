package startorder

import (
	"sync"
	"time"
)

// A verdict is reused for a tenth of the wait so far, within these bounds. Each one
// costs the leader a pass over the stack, and a wait can last for days.
const (
	minReuse = 100 * time.Millisecond
	maxReuse = 5 * time.Second
)

// wait is shared by the replicas of one service on one node.
type wait struct {
	mu           sync.Mutex // guards all fields; held while the leader is asked
	verdict      Verdict
	began, asked time.Time
	spent        time.Duration // of Patience
}

// fresh reports whether the last verdict still counts.
func (w *wait) fresh(now time.Time) bool {
	return now.Sub(w.asked) < min(max(w.asked.Sub(w.began)/10, minReuse), maxReuse)
}

// record stores a verdict. Times under limited verdicts add up, so that a dependency
// in a crash loop does not renew the wait with each attempt.
func (w *wait) record(v Verdict, now time.Time) {
	switch {
	case v.WaitsFor == "" || w.verdict.WaitsFor == "":
		w.began, w.spent = now, 0
	case w.verdict.Limited:
		w.spent += now.Sub(w.asked)
	}
	w.verdict, w.asked = v, now
}
