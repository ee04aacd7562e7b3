package reconcile

import (
	"testing"
	"time"

	"github.com/dhow-project/dhow/stack"
)

func TestFailuresFromTheFutureAreForgotten(t *testing.T) {
	const now = int64(24 * time.Hour)
	for ahead, want := range map[time.Duration]int{-time.Hour: 0, -time.Second: 1, time.Second: 1, time.Hour: 0} {
		past := []*stack.Task{{Node: "n1", End: &stack.TaskEnd{State: stack.TaskFailed, Time: now + int64(ahead)}}}
		if got := Failures(nil, past, now)["n1"]; got != want {
			t.Errorf("a failure %s from now counts %d, want %d", ahead, got, want)
		}
	}
}
