package cluster_test

import (
	"context"
	"errors"
	"testing"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

var errDisk = errors.New("disk is gone")

type brokenVolumes struct{}

func (brokenVolumes) VolumeNames() (map[string]bool, error) { return nil, errDisk }

// An unreadable list of volumes is an error. Treating it as empty would report
// external volumes as missing.
func TestAnUnreadableListOfVolumesIsAnError(t *testing.T) {
	m, err := cluster.Open(cluster.Config{DataDir: t.TempDir(), Subnets: picker{}, Volumes: brokenVolumes{}, Node: stack.Node{Hostname: "one", OS: "linux"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	if _, _, err := m.Deploy(context.Background(), deploy.Request{Stack: stack.Stack{Name: "shop"}, DryRun: true}); !errors.Is(err, errDisk) {
		t.Errorf("apply: %v, want %v", err, errDisk)
	}
}

func TestAVolumeBelongsToTheNodeWhereItWasRestored(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	self := w.m.NodeID()
	if err := w.m.BindVolume(ctx, "mine", self, false); err != nil || w.m.VolumeNode("mine") != "" {
		t.Errorf("a volume that was there, restored in place, is bound to %q: %v", w.m.VolumeNode("mine"), err)
	}
	if err := w.m.BindVolume(ctx, "mine", self, true); err != nil || w.m.VolumeNode("mine") != self {
		t.Errorf("bound to %q: %v", w.m.VolumeNode("mine"), err)
	}
	if err := w.m.BindVolume(ctx, "mine", "nobody", true); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("on a node that is none: %v", err)
	}
}

func TestANewVolumeIsClaimedByOneNode(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	self := w.m.NodeID()
	for range 2 {
		if err := w.m.ClaimVolume(ctx, "new", self); err != nil || w.m.VolumeNode("new") != self {
			t.Errorf("claimed by %q: %v", w.m.VolumeNode("new"), err)
		}
	}
	if err := w.m.ClaimVolume(ctx, "new", "other"); !errors.Is(err, runtime.ErrConflict) || w.m.VolumeNode("new") != self {
		t.Errorf("by a second one: %v", err)
	}
}
