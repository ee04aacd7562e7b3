package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/volumes/volumestest"
)

// refusing does not remove what it has an error for.
type refusing struct {
	*fakeNetworks
	why map[string]error // by name
}

func (r refusing) RemoveNetwork(ctx context.Context, ref string) error {
	n, _ := r.Network(ref)
	if err := r.why[n.Name]; err != nil {
		return fmt.Errorf("network %s: %w", n.Name, err)
	}
	return r.fakeNetworks.RemoveNetwork(ctx, ref)
}

// stuckEngine does not remove the containers whose name it has.
type stuckEngine struct {
	*echoEngine
	name string
}

func (e stuckEngine) Remove(ctx context.Context, ref string, opt runtime.RemoveOptions) error {
	if c, err := e.Inspect(ctx, ref); err == nil && c.Name == e.name {
		return fmt.Errorf("remove container %s: device or resource busy", c.Name)
	}
	return e.echoEngine.Remove(ctx, ref, opt)
}

// What cannot be removed keeps nothing else from going, and is told.
func TestPruneGoesOn(t *testing.T) {
	w := newWorld(t)
	networks := refusing{newFakeNetworks(), map[string]error{"a-own": runtime.ErrForbidden, "b-used": runtime.ErrConflict, "c-broken": errors.New("no leader")}}
	for _, name := range []string{"a-own", "b-used", "c-broken", "d-free"} {
		if _, err := networks.CreateNetwork(t.Context(), stack.Network{Name: name}); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"a-stuck", "b-free"} {
		if _, _, err := w.engine.Create(t.Context(), name, stack.ContainerSpec{Image: "busybox"}); err != nil {
			t.Fatal(err)
		}
	}
	w.socket += "2"
	w.networks = networks.fakeNetworks
	w.serve(t, Config{Engine: stuckEngine{w.engine, "a-stuck"}, Images: w.images, Node: w.standalone(networks), Volumes: volumestest.New(t), Bus: w.engine.Bus})
	c, err := client.Dial(w.socket)
	if err != nil {
		t.Fatal(err)
	}
	nw, err := c.PruneNetworks(t.Context(), nil)
	if strings.Join(nw.NetworksDeleted, " ") != "d-free" || err == nil || err.Error() != "network c-broken: no leader" {
		t.Errorf("networks: %v, %v", nw.NetworksDeleted, err)
	}
	ct, err := c.PruneContainers(t.Context(), nil)
	if len(ct.ContainersDeleted) != 1 || err == nil || !strings.Contains(err.Error(), "a-stuck") {
		t.Errorf("containers: %v, %v", ct.ContainersDeleted, err)
	}
}
