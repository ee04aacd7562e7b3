package consensus

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	walfs "github.com/hashicorp/raft-wal/fs"
	wal "github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/internal/durable"
)

// spareSize is the room that the log keeps for a disk that is full, bytes: some
// thousands of commands, so that what gives space back can still be decided.
const spareSize = 2 << 20

// metaAhead is the room that the log's index keeps, bytes: it is written once for
// each segment.
const metaAhead = 64 << 10

// spareFS has the log's files, one of which is always made before it is needed:
// where a full disk has no room for the next segment, the spare one becomes it.
type spareFS struct{ *walfs.FS }

func newFiler(dir string) *wal.Filer { return wal.NewFiler(dir, spareFS{walfs.New()}) }

func sparePath(dir string) string { return filepath.Join(dir, "spare") }

// keepSpare makes the spare segment unless it is there, and allocates the index.
func keepSpare(dir string) error {
	if err := durable.Ahead(filepath.Join(dir, "wal-meta.db"), metaAhead); err != nil {
		return err
	}
	path := sparePath(dir)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	tmp := path + ".new"
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, spareSize)
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp)) // part of it would only take what is left
	}
	return nil
}

// Create makes a segment.
func (s spareFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := s.FS.Create(dir, name, size)
	if !durable.Full(err) {
		return f, err
	}
	path := filepath.Join(dir, name)
	if rerr := os.Rename(sparePath(dir), path); rerr != nil { // in place of what could not be allocated
		if err := durable.Remove(path); err != nil {
			return nil, err
		}
		return s.FS.Create(dir, name, 0) // not preallocated: the log opens, and writes may fail
	}
	if err := durable.Sync(dir); err != nil {
		return nil, err
	}
	return s.FS.OpenWriter(dir, name)
}
