package cluster

import (
	"testing"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Oversized services from an older release can be scaled down one at a time, as the
// error advises.
func TestALargeWishIsTakenBackBesideAnother(t *testing.T) {
	m := openManager(t)
	changes := []state.Change{{Stack: &state.Stack{Name: "shop", Spec: stack.Stack{Name: "shop"}}}}
	for _, name := range []string{"db", "web"} {
		changes = append(changes, state.Change{Service: &state.ServiceChange{NewVersion: true, Service: state.Service{
			Stack: "shop", Name: name, Spec: stack.Service{Name: name, Replicas: 99_999_999_999}, Desired: stack.DesiredRun,
		}}})
	}
	if _, err := m.write.Propose(t.Context(), changes); err != nil {
		t.Fatal(err)
	}
	if err := m.Scale(t.Context(), "shop", map[string]int{"web": 20_000}); err != nil {
		t.Errorf("less than before, though still much: %v", err)
	}
	if err := m.Scale(t.Context(), "shop", map[string]int{"web": 2}); err != nil {
		t.Errorf("scale web: %v", err)
	}
	if err := m.Scale(t.Context(), "shop", map[string]int{"web": 3}); err == nil {
		t.Error("more is wished for beside what nobody can have")
	}
	if err := m.Scale(t.Context(), "shop", map[string]int{"db": 1}); err != nil {
		t.Errorf("scale db: %v", err)
	}
}
