package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// reserveDir holds preallocated files below a data directory, so that small files
// can be replaced on a full disk, for example to record that a container is being
// removed. The new content goes into a reserved file, and one atomic exchange swaps
// the two names. The old file becomes part of the reserve. No other process can take
// the space in between, and the reserve never runs out.
//
// Only existing files can be replaced this way. A new file must wait for free space.
const reserveDir = ".reserve"

// reserved files by size: states and records of containers are small, the tasks
// of a node are not.
var reserved = []struct {
	size  int64
	count int
}{{16 << 10, 16}, {256 << 10, 4}}

// reserving serialises the use of all reserves: a full disk is in no hurry.
var reserving sync.Mutex

// Full reports whether err is that of a disk, or a quota, without room.
func Full(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// Reserve makes the reserve for the files below dir, or fills it up again. On a
// disk that is full by now it stays smaller, which is an error that Full knows;
// a file system without preallocation has none.
func Reserve(dir string) error {
	reserving.Lock()
	defer reserving.Unlock()
	dir = filepath.Join(dir, reserveDir)
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	for _, r := range reserved {
		for i := range r.count {
			name := filepath.Join(dir, fmt.Sprintf("%dk-%d", r.size>>10, i))
			if err := allocate(name, r.size); err != nil {
				return err
			}
		}
	}
	return nil
}

// allocate makes name a file that has all blocks of size bytes.
func allocate(name string, size int64) error {
	if room, err := allocated(name); err == nil && room >= size {
		return nil
	}
	f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, size)
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = nil
	}
	if err != nil {
		err = &os.PathError{Op: "reserve", Path: name, Err: err}
	}
	return errors.Join(err, f.Close())
}

// allocated is how many bytes have blocks in a file.
func allocated(name string) (int64, error) {
	var st unix.Stat_t
	if err := unix.Lstat(name, &st); err != nil {
		return 0, err
	}
	return st.Blocks * 512, nil
}

// replaceFull replaces the existing file at path on a disk without space for a
// second one. It uses the nearest reserve above path, and returns ENOSPC if there is
// none or data does not fit.
func replaceFull(path string, data []byte, perm os.FileMode) error {
	reserving.Lock()
	defer reserving.Unlock()
	full := &os.PathError{Op: "write", Path: path, Err: syscall.ENOSPC}
	if _, err := os.Lstat(path); err != nil {
		return full
	}
	spare := findReserved(filepath.Dir(path), int64(len(data)))
	if spare == "" {
		return full
	}
	f, err := os.OpenFile(spare, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if err := overwrite(f, data, perm); err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, spare, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE); err != nil {
		return &os.LinkError{Op: "exchange", Old: spare, New: path, Err: err}
	}
	return Sync(filepath.Dir(path))
}

// overwrite writes into the blocks that f has, and waits for the disk.
func overwrite(f *os.File, data []byte, perm os.FileMode) error {
	_, err := f.WriteAt(data, 0)
	if err == nil {
		err = f.Truncate(int64(len(data)))
	}
	if err == nil {
		err = f.Chmod(perm)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// findReserved is the smallest reserved file that holds size bytes, in the
// nearest directory at or above dir that has a reserve; "" when there is none.
func findReserved(dir string, size int64) string {
	for ; ; dir = filepath.Dir(dir) {
		entries, err := os.ReadDir(filepath.Join(dir, reserveDir))
		if err != nil {
			if dir == filepath.Dir(dir) {
				return ""
			}
			continue
		}
		best, room := "", int64(0)
		for _, e := range entries {
			name := filepath.Join(dir, reserveDir, e.Name())
			if have, err := allocated(name); err == nil && have >= size && (best == "" || have < room) {
				best, room = name, have
			}
		}
		return best
	}
}

// Ahead allocates what a file that is written in place has not allocated yet, and
// some bytes behind its end: a database can then be changed while the disk is full.
func Ahead(path string, more int64) error {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return &os.PathError{Op: "stat", Path: path, Err: err}
	}
	if st.Blocks*512 >= st.Size+more/2 {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, st.Size+more)
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = nil
	}
	if err != nil {
		err = &os.PathError{Op: "reserve", Path: path, Err: err}
	}
	return errors.Join(err, f.Close())
}
