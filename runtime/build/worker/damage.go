package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/moby/buildkit/util/bklog"
	bolt "go.etcd.io/bbolt"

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
		err := verifyDB(filepath.Join(dir, name))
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

// verifyDB reads a whole database. Corruption shows as an error, a panic or a memory fault.
func verifyDB(path string) (err error) {
	if _, err := os.Stat(path); err != nil {
		return err
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()
	// Opened for writing it would look for free pages, in a goroutine whose panic ends the program.
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer db.Close() //nolint:errcheck // it was only read
	return db.View(func(tx *bolt.Tx) error {
		return tx.ForEach(func(_ []byte, b *bolt.Bucket) error { return readAll(b) })
	})
}

func readAll(b *bolt.Bucket) error {
	var last []byte
	return b.ForEach(func(k, v []byte) error {
		if last != nil && bytes.Compare(last, k) >= 0 {
			return errors.New("keys are out of order")
		}
		last = k
		if v != nil {
			_ = bytes.Count(v, []byte{0}) // reads it
			return nil
		}
		return readAll(b.Bucket(k))
	})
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
