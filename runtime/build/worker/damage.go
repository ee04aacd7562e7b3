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

// The cache's databases name each other's records: one without the others is of
// no use.
const (
	recordsFile = "metadata_v2.db" // file systems and blobs
	linksFile   = "cache.db"       // which step made them
	historyFile = "history.db"
)

// resetIfCorrupt begins the cache anew when a part of it is lost or damaged, as a failing
// disk or a hand may leave it: every build would fail. It tells whether there is
// none now.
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

// verifyDB reads a whole database. What is damaged in it shows as an error, a panic,
// or a read outside the file.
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

// deleteLeases lets go of all that the image store keeps for a cache that is no more.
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
