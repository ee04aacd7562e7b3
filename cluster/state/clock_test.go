package state

import (
	"testing"
	"time"

	"github.com/dhow-project/dhow/stack"
)

func TestHistoryKeepsTheLastTaskAfterTheClockWasSetBack(t *testing.T) {
	s, c := New(), &Cluster{ID: "c", Format: 3}
	c.Settings.TaskHistory = 1
	apply(t, s, 1, Change{Cluster: c})
	for i, now := range []time.Duration{2 * time.Hour, time.Hour} {
		task := &stack.Task{ID: now.String(), Stack: "s", Service: "web", End: &stack.TaskEnd{Time: int64(now)}}
		if err := s.Apply(uint64(i+2), Command{Time: int64(now), Changes: []Change{{Create: task}, {Retire: task}}}); err != nil {
			t.Fatal(err)
		}
		if past := s.Snapshot().Past("s", "web"); len(past) != 1 || past[0].ID != task.ID {
			t.Errorf("after %s: %v", task.ID, past)
		}
	}
}
