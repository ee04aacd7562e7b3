package volumes_test

import (
	"context"
	"errors"
	"testing"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/volumes"
	"github.com/dhow-project/dhow/volumes/volumestest"
)

// TestStill: nobody begins to use a volume that is kept still, and nobody wakes
// who uses it; who waits is let in when the last one has let go.
func TestStill(t *testing.T) {
	ctx, m := t.Context(), volumestest.New(t)
	mounts := []stack.Mount{{Type: stack.MountVolume, Source: "db", Target: "/d"}}
	start := func(user string) error {
		_, err := m.Prepare(ctx, user, mounts, "")
		return err
	}
	if err := start("old"); err != nil {
		t.Fatal(err)
	}
	users, release, err := m.Still(ctx, "db")
	if err != nil || len(users) != 1 || users[0] != "old" {
		t.Fatalf("%v, %v", users, err)
	}
	_, again, err := m.Still(ctx, "db") // two backups at once
	if err != nil {
		t.Fatal(err)
	}
	var busy *volumes.BusyError
	for what, err := range map[string]error{"start": start("old"), "new": start("new"), "act": second(m.Act("old")), "act by name": second(m.Act("new", "db"))} {
		if !errors.As(err, &busy) || !errors.Is(err, runtime.ErrBusy) || busy.Error() != "waits for volume db, which is being backed up" {
			t.Errorf("%s: %v", what, err)
		}
	}
	if got := m.Users("db"); len(got) != 1 {
		t.Errorf("users %v", got)
	}
	waited := make(chan error, 1)
	reported := make(chan bool, 1)
	go func() {
		waited <- volumes.Patiently(ctx, func(*volumes.BusyError) { reported <- true }, func() error { return start("new") })
	}()
	<-reported
	release()
	release() // counts once
	select {
	case <-busy.Free:
		t.Error("free while somebody keeps it still")
	default:
	}
	again()
	if err := <-waited; err != nil {
		t.Error(err)
	}

	done, err := m.Act("old")
	if err != nil {
		t.Fatal(err)
	}
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	if _, _, err := m.Still(cancelled, "db"); !errors.Is(err, context.Canceled) {
		t.Errorf("still while somebody acts: %v", err)
	}
	done()
	if _, release, err = m.Still(ctx, "db"); err != nil {
		t.Error(err)
	}
	release()
}

func second(_ func(), err error) error { return err }
