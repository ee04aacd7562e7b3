package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// After a restore on another node, the copies of previous holders and of nodes that
// joined later are stale. A volume that was never restored has no stale copies.
func TestWhoseVolumeIsNotTheOne(t *testing.T) {
	s := state.New()
	err := s.Apply(1, state.Command{Changes: []state.Change{
		{Node: &stack.Node{ID: "a", Created: 1}}, {Node: &stack.Node{ID: "b", Created: 1}}, {Node: &stack.Node{ID: "c", Created: 1}}, {Node: &stack.Node{ID: "new", Created: 9}},
		{Volume: &state.Volume{Name: "db", Node: "b", Created: 5, Labels: map[string]string{restoredLabel: holdersBefore("gone", "a", "b")}}},
		{Volume: &state.Volume{Name: "first", Node: "b", Created: 5, Labels: map[string]string{restoredLabel: holdersBefore("", "", "b")}}},
		{Volume: &state.Volume{Name: "plain", Node: "a", Created: 5}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	want := []dispatch.Restored{{Name: "db", Node: "b", Time: 5, Stale: []string{"a", "new"}}}
	if diff := cmp.Diff(want, restored(s.Snapshot())); diff != "" {
		t.Error(diff)
	}
	if got := holdersBefore("a,b", "c", "a"); got != "b,c" {
		t.Errorf("back where it was: %q", got)
	}
}
