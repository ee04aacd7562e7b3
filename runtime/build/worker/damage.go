package worker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/moby/buildkit/util/bklog"

	"github.com/dhow-project/dhow/internal/boltfile"
	"github.com/dhow-project/dhow/runtime/build"
	"github.com/dhow-project/dhow/runtime/image/lend"
)

// The cache's databases refer to each other's records, so they are useful only together.
const (
	recordsFile = "metadata_v2.db" // file systems and blobs
	linksFile   = "cache.db"       // which step made them
	historyFile = "history.db"
)

// resetIfCorrupt deletes the cache if one of its databases is missing or corrupt,
// because every build would fail. It reports whether the cache is now empty.
func resetIfCorrupt(dir string) (fresh bool, err error) {
	missing := 0
	for _, name := range []string{recordsFile, linksFile, historyFile} {
		err := boltfile.Verify(filepath.Join(dir, name), 0)
		if errors.Is(err, fs.ErrNotExist) {
			missing++
			continue
		}
		if err != nil {
			bklog.L.WithError(err).Errorf("the build cache is damaged at %s and begins anew", name)
			return true, clearCache(dir)
		}
	}
	if missing > 0 {
		return true, clearCache(dir)
	}
	return false, nil
}

func clearCache(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Name() != build.RunningFile && e.Name() != tempDir {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// deleteLeases releases everything that the image store holds for a deleted cache.
func deleteLeases(ctx context.Context, m leases.Manager) error {
	var errs []error
	for _, ns := range []string{namespace, namespace + "_history"} { // BuildKit's name for the other one
		ctx := namespaces.WithNamespace(ctx, ns)
		all, err := m.List(ctx, `labels."`+lend.Label+`"`)
		errs = append(errs, err)
		for _, l := range all {
			if err := m.Delete(ctx, l); !errdefs.IsNotFound(err) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}
