package client

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/tonistiigi/fsutil"
	"github.com/tonistiigi/fsutil/types"
)

// memFS is a directory of files that are on no disk, by name.
type memFS map[string][]byte

// Walk visits the files in order, or only the one that is named.
func (m memFS) Walk(_ context.Context, only string, visit fs.WalkDirFunc) error {
	only = filepath.Clean("/" + only)[1:]
	for _, name := range slices.Sorted(maps.Keys(m)) {
		if only != "" && only != name {
			continue
		}
		st := &types.Stat{Path: name, Mode: 0o644, Size: int64(len(m[name]))}
		if err := visit(name, &fsutil.DirEntryInfo{Stat: st}, nil); err != nil {
			return err
		}
	}
	return nil
}

// Open reads one.
func (m memFS) Open(name string) (io.ReadCloser, error) {
	data, ok := m[name]
	if !ok {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}
