package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// WriteFile atomically replaces path with data. When it returns nil, the new
// content survives a power cut. The directory must exist. On a full disk, an
// existing file can still be replaced if there is a Reserve above it.
//
// Calls for one path may overlap, because each uses its own temporary file. Sweep
// removes those that a crash leaves behind.
func WriteFile(path string, data []byte, perm os.FileMode) error {
	tmp, err := createTemp(path, perm)
	if err == nil {
		err = install(tmp, path, data, true)
	}
	if Full(err) {
		return replaceFull(path, data, perm)
	}
	return err
}

// TempSuffix ends the name of Replace's temporary file.
const TempSuffix = ".tmp"

// Replace is WriteFile for a path that has a single writer. It reuses one temporary
// name, so nothing has to be swept, and the umask applies to perm. Without sync it
// does not wait for the disk: the file survives a killed process, not a power cut.
func Replace(path string, data []byte, perm os.FileMode, sync bool) error {
	tmp, err := os.OpenFile(path+TempSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err == nil {
		err = install(tmp, path, data, sync)
	}
	if Full(err) {
		return replaceFull(path, data, perm)
	}
	return err
}

func tempPrefix(path string) string { return "." + filepath.Base(path) + ".tmp-" }

func createTemp(path string, perm os.FileMode) (*os.File, error) {
	tmp, err := os.CreateTemp(filepath.Dir(path), tempPrefix(path)+"*")
	if err != nil {
		return nil, err
	}
	if err := tmp.Chmod(perm); err != nil {
		return nil, errors.Join(err, tmp.Close(), os.Remove(tmp.Name()))
	}
	return tmp, nil
}

// install fills and closes tmp and renames it to path. On failure it removes tmp.
func install(tmp *os.File, path string, data []byte, sync bool) error {
	_, err := tmp.Write(data)
	if err == nil && sync {
		err = tmp.Sync()
	}
	if err = errors.Join(err, tmp.Close()); err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		os.Remove(tmp.Name())
		return err
	}
	if !sync {
		return nil
	}
	return Sync(filepath.Dir(path))
}

// Remove removes path, if it is there, and makes that durable.
func Remove(path string) error {
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return Sync(filepath.Dir(path))
}

// Sweep removes what a crash left of writes of path. No write of path may be
// under way.
func Sweep(path string) error {
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), tempPrefix(path)) {
			errs = append(errs, os.Remove(filepath.Join(filepath.Dir(path), e.Name())))
		}
	}
	return errors.Join(errs...)
}

// Sync waits until a file's content, or a directory's entries, are on disk.
func Sync(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// SyncFS writes back the whole file system that holds dir: cheaper than one
// fsync per file after a large tree was written.
func SyncFS(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return &os.PathError{Op: "syncfs", Path: dir, Err: err}
	}
	return nil
}
