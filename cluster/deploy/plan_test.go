package deploy

import (
	"fmt"
	"testing"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// A running stack above the limit, such as one on the host's network, can be deployed
// again but cannot grow.
func TestWhatRunsIsNotTooMuch(t *testing.T) {
	const have = stack.NodeTasks + 200
	changes := []state.Change{{Node: &stack.Node{ID: "a"}}}
	for i := range have {
		changes = append(changes, state.Change{Create: &stack.Task{ID: fmt.Sprint(i), Stack: "shop", Service: "web", Slot: i + 1, Node: "a", Desired: stack.DesiredRun}})
	}
	s := state.New()
	if err := s.Apply(1, state.Command{Time: 1, Changes: changes}); err != nil {
		t.Fatal(err)
	}
	for n, fits := range map[int]bool{have: true, have + 1: false} {
		if err := checkCapacity(s.Snapshot(), "shop", map[string]stack.Service{"web": {Replicas: n}}); (err == nil) != fits {
			t.Errorf("%d of %d: %v", n, have, err)
		}
	}
}
