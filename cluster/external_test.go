package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// A network that another stack uses stays as long as that stack is there, also
// when its own stack goes.
func TestALentNetworkStays(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	owner := shop(svc("web", "web:1", 1))
	owner.Networks["front"] = stack.Network{Name: "shop_front", Key: "front"}
	w.up(owner)
	w.up(stack.Stack{
		Name: "blog", Services: map[string]stack.Service{"db": svc("db", "db:1", 1)},
		Networks: map[string]stack.Network{"default": {Name: "shop_front", External: true}},
	})
	refused := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, runtime.ErrConflict) || !strings.Contains(err.Error(), "shop_front is used by stack blog") {
			t.Errorf("%s: %v", what, err)
		}
	}
	_, _, err := w.m.Deploy(ctx, deploy.Request{Stack: shop(svc("web", "web:1", 1))})
	refused("up without the network", err)
	before := network(t, w.m, "shop_front")
	w.gone("shop")
	if got := network(t, w.m, "shop_front"); got.ID != before.ID {
		t.Fatalf("it is another one: %+v", got)
	}
	if _, ok := w.m.Network("shop_default"); ok {
		t.Error("a network that nobody uses outlives its stack")
	}
	refused("down again", w.m.RemoveStack(ctx, "shop", deploy.RemoveOptions{}))
	w.up(owner) // takes it over
	w.until("ready", ready)
	if got := network(t, w.m, "shop_front"); got.ID != before.ID {
		t.Errorf("the same definition made another network: %+v", got)
	}
	w.gone("shop")
	w.gone("blog")
	if _, ok := w.m.Network("shop_front"); ok {
		t.Error("the network outlives its last user")
	}
	if err := w.m.RemoveStack(ctx, "shop", deploy.RemoveOptions{}); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("down of what is gone: %v", err)
	}
}

// A second down removes a network that a container kept alive.
func TestALeftNetworkGoesWithTheNextDown(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.up(shop(svc("web", "web:1", 1)))
	_, err := w.m.EnterNetwork(t.Context(), stack.Endpoint{ID: "c1", Network: "shop_default", Node: w.m.NodeID(), Name: "box"})
	must(t, err)
	w.gone("shop")
	refused(t, w.m.RemoveStack(t.Context(), "shop", deploy.RemoveOptions{}), runtime.ErrConflict, "container box")
	must(t, w.m.LeaveNetwork(t.Context(), w.m.NodeID(), "c1", "shop_default"))
	must(t, w.m.RemoveStack(t.Context(), "shop", deploy.RemoveOptions{}))
	if _, ok := w.m.Network("shop_default"); ok {
		t.Error("it is still there")
	}
}

// gone takes a stack down and waits until it is.
func (w *world) gone(name string) {
	w.t.Helper()
	must(w.t, w.m.RemoveStack(context.Background(), name, deploy.RemoveOptions{}))
	w.until(name+" is gone", func(stack.Status) bool {
		_, err := w.m.Stack(name)
		return errors.Is(err, runtime.ErrNotFound)
	})
}
