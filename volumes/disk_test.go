package volumes_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/volumes"
	"github.com/dhow-project/dhow/volumes/volumestest"
)

func mountDB(t *testing.T, m *volumes.Manager) error {
	_, err := m.Prepare(t.Context(), "app", []stack.Mount{{Type: stack.MountVolume, Source: "db", Target: "/data"}}, "")
	return err
}

func TestACopyHasTheSameVolumesOnAnotherDisk(t *testing.T) {
	cfg, copied := volumestest.Config(t), volumestest.Config(t)
	m := volumestest.Open(t, cfg)
	if _, err := m.Create(t.Context(), volumes.Spec{Name: "db"}); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(copied.DataDir, os.DirFS(cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	first, again, clone := m.Disk(), volumestest.Open(t, cfg).Disk(), volumestest.Open(t, copied).Disk()
	if again.ID != first.ID || clone.ID == first.ID || clone.Volumes["db"] != first.Volumes["db"] || !first.Volumes["db"].Blank {
		t.Errorf("at first %+v, after a restart %+v, the copy %+v", first, again, clone)
	}
	cfg.Hardware = "other"
	if volumestest.Open(t, cfg).Disk().ID == first.ID {
		t.Error("the disk has the same ID on other hardware")
	}
	if err := mountDB(t, m); err != nil || m.Disk().Volumes["db"].Blank || len(m.FirstUse()) != 1 {
		t.Errorf("after a mount: %+v, %v", m.Disk(), err)
	}
}

func TestALostVolumeIsNotCreatedEmpty(t *testing.T) {
	for name, settle := range map[string]func(*volumes.Manager) error{
		"removed": func(m *volumes.Manager) error { return m.Remove(t.Context(), "db", true) },
		"restored": func(m *volumes.Manager) error {
			_, err := m.CreateFrom(t.Context(), volumes.Spec{Name: "db"}, func(string) error { return nil })
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := volumestest.Config(t)
			v, err := volumestest.Open(t, cfg).Create(t.Context(), volumes.Spec{Name: "db"})
			if err := errors.Join(err, os.RemoveAll(filepath.Join(cfg.DataDir, "volumes"))); err != nil {
				t.Fatal(err)
			}
			m := volumestest.Open(t, cfg)
			if err := mountDB(t, m); !errors.Is(err, runtime.ErrConflict) || len(m.Disk().Removed) > 0 {
				t.Fatalf("mount: %v; %+v", err, m.Disk())
			}
			if err := errors.Join(settle(m), mountDB(t, m)); err != nil {
				t.Fatal(err)
			}
			if d := volumestest.Open(t, cfg).Disk(); !slices.Equal(d.Removed, []string{v.ID()}) || d.Volumes["db"].ID == v.ID() {
				t.Errorf("%+v, the lost one was %s", d, v.ID())
			}
		})
	}
}

func TestExpectTellsALossFromARemoval(t *testing.T) {
	m := volumestest.Open(t, volumestest.Config(t))
	if m.Expect("db", "newer") == nil {
		t.Error("a volume that this disk never had is accepted")
	}
	v, err := m.Create(t.Context(), volumes.Spec{Name: "db"})
	if m.Expect("db", "newer") == nil {
		t.Error("another volume of that name is accepted")
	}
	if err := errors.Join(err, m.Expect("db", v.ID()), m.Remove(t.Context(), "db", false), m.Expect("db", v.ID())); err != nil {
		t.Error(err)
	}
}
