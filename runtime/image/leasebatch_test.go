package image

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
)

// TestLeasesChangeTogether: everybody gets his own answer, and one mistake spoils
// nobody else's change.
func TestLeasesChangeTogether(t *testing.T) {
	s := openStore(t, t.TempDir(), nil)
	ctx := s.context(t.Context())
	l := &batchedLeases{Manager: s.leases, db: s.db}
	const n = 60
	var all sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		all.Go(func() {
			id, labels := fmt.Sprint("lease", i), map[string]string{}
			switch i % 3 {
			case 1:
				id = "lease0" // somebody has it, or will
			case 2:
				labels[""] = "a label without a name is noticed when the lease is half written"
			}
			lease, err := l.Create(ctx, leases.WithID(id), leases.WithLabels(labels))
			if err == nil {
				err = l.AddResource(ctx, lease, leases.Resource{ID: id, Type: "snapshots/" + snapshotterName})
			}
			errs[i] = err
		})
	}
	all.Wait()
	first := 0
	for i, err := range errs {
		switch {
		case i%3 == 2 && err == nil:
			t.Errorf("%d: a label that cannot be stored was taken", i)
		case i > 0 && i%3 == 0 && err != nil:
			t.Errorf("%d: %v", i, err)
		case (i == 0 || i%3 == 1) && err == nil:
			first++
		case (i == 0 || i%3 == 1) && !errors.Is(err, errdefs.ErrAlreadyExists):
			t.Errorf("%d: %v", i, err)
		}
	}
	if first != 1 {
		t.Errorf("%d made lease0", first)
	}
	for i := 0; i < n; i += 3 {
		held, err := s.leases.ListResources(ctx, leases.Lease{ID: fmt.Sprint("lease", i)})
		if err != nil || len(held) != 1 {
			t.Errorf("lease%d: %v, %v", i, held, err)
		}
	}
	if got, err := s.leases.List(ctx); err != nil || len(got) != n/3 {
		t.Errorf("%d leases, %v", len(got), err)
	}
}
