package cluster_test

import (
	"context"
	"testing"

	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/stack"
)

// An unchanged deployment returns the index of its own stack. A watch would never
// reach the index of another stack's later change.
func TestIndexOfAnUpWithNothingToDo(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	w.up(shop(svc("web", "web:1", 1)))
	st := w.until("runs", ready)
	if _, err := w.m.CreateNetwork(ctx, stack.Network{Name: "other"}); err != nil {
		t.Fatal(err)
	}
	p, index, err := w.m.Deploy(ctx, deploy.Request{Stack: shop(svc("web", "web:1", 1))})
	if err != nil || len(p.Steps) > 0 {
		t.Fatalf("steps %v, error %v", p.Steps, err)
	}
	now, err := w.m.Stack("shop")
	if err != nil || index > now.Index || index < st.Index {
		t.Errorf("index %d, that of the stack %d, before %d; %v", index, now.Index, st.Index, err)
	}
}
