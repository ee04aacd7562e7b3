package cluster

import (
	"testing"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

func TestWaitsMoveWithTheClock(t *testing.T) {
	store := state.New()
	version := func(name, hash string) state.Change {
		return state.Change{Service: &state.ServiceChange{Service: state.Service{Stack: "s", Name: name, Hash: hash}, NewVersion: true}}
	}
	apply := func(changes ...state.Change) {
		t.Helper()
		if err := store.Apply(store.Snapshot().Index()+1, state.Command{Time: 1, Changes: changes}); err != nil {
			t.Fatal(err)
		}
	}
	apply(state.Change{Stack: &state.Stack{Name: "s"}}, version("web", "1"), version("db", "1"),
		state.Change{Create: &stack.Task{ID: "monitored", Stack: "s", Service: "web", Serving: 1}},
		state.Change{Create: &stack.Task{ID: "settled", Stack: "s", Service: "db", Serving: 1}},
		state.Change{Create: &stack.Task{ID: "failed", Stack: "s", Service: "db", Draining: 2, Retry: 3}})
	apply(version("web", "2"))
	apply(shiftWaits(store.Snapshot(), time.Microsecond)...)
	for id, want := range map[string][3]int64{"monitored": {1001, 0, 0}, "settled": {1, 0, 0}, "failed": {0, 1002, 1003}} {
		task := store.Snapshot().Task(id)
		if got := [3]int64{task.Serving, task.Draining, task.Retry}; got != want {
			t.Errorf("%s: %v, want %v", id, got, want)
		}
	}
}
