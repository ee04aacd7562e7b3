package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	wal "github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/dhow-project/dhow/internal/durable"
)

// tailFiler keeps the last segment of the log writable.
//
// raft-wal seals a full segment by appending an index, and then starts the next one.
// A crash or a full disk can come in between, or tear the index. raft-wal then finds
// a sealed tail, never rotates it, and refuses every write.
type tailFiler struct {
	*wal.Filer
	dir string
}

// RecoverTail opens the last segment, and unseals it if necessary.
func (f tailFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	tail, err := f.Filer.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	sealed, _, err := tail.Sealed()
	if err != nil || !sealed {
		return tail, err
	}
	if err := tail.Close(); err != nil {
		return nil, err
	}
	// On a full disk the tail stays sealed and readable. The next write opens it again.
	if err := f.unseal(info); err != nil && !durable.Full(err) {
		return nil, fmt.Errorf("unseal %s: %w", wal.FileName(info), err)
	}
	return f.Filer.RecoverTail(info)
}

// unseal atomically replaces a segment with one that has the same entries and no index.
func (f tailFiler) unseal(info types.SegmentInfo) (err error) {
	entries, err := f.entries(info)
	if err != nil {
		return err
	}
	work, name := filepath.Join(f.dir, "unseal"), wal.FileName(info)
	if err := errors.Join(os.RemoveAll(work), os.Mkdir(work, 0o700)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	for _, e := range entries {
		info.SizeLimit += uint32(len(e.Data)) // or the copy would be sealed too
	}
	w, err := newFiler(work).Create(info)
	if err != nil {
		return err
	}
	if err := errors.Join(w.Append(entries), w.Close()); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(work, name), filepath.Join(f.dir, name)); err != nil {
		return err
	}
	return durable.Sync(f.dir)
}

// entries reads the committed entries of the last segment.
func (f tailFiler) entries(info types.SegmentInfo) (entries []types.LogEntry, err error) {
	info.MinIndex = info.BaseIndex // deleted entries too: an entry's position gives its index
	tail, err := f.Filer.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, tail.Close()) }()
	for index := info.BaseIndex; index <= tail.LastIndex(); index++ {
		buf, err := tail.GetLog(index)
		if err != nil {
			return nil, err
		}
		entries = append(entries, types.LogEntry{Index: index, Data: append([]byte(nil), buf.Bs...)})
		if err := buf.Close(); err != nil {
			return nil, err
		}
	}
	return entries, nil
}
