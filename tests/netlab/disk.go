package netlab

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// enoughMemory holds the images of the largest clusters that run side by side.
const enoughMemory = 12 << 30

// InMemory gives each host that is made from now on a tmpfs of its own, if the
// machine has the memory. It is for tests that are not about the file system.
//
// On a disk, a cluster spends most of its test unpacking and deleting images. Hosts
// that share a disk also wait for each other's syncfs, which real machines do not.
func (l *Lab) InMemory() *Lab {
	var info unix.Sysinfo_t
	l.inMemory = unix.Sysinfo(&info) == nil && uint64(info.Unit)*info.Totalram >= enoughMemory
	return l
}

// makeHostDir makes the directory that holds all files of one host.
func (l *Lab) makeHostDir() (string, error) {
	dir, err := os.MkdirTemp("", "dhl") // not TempDir: the paths of sockets must be short
	if err != nil || !l.inMemory {
		return dir, err
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=0700"); err != nil {
		return "", errors.Join(&os.PathError{Op: "mount tmpfs on", Path: dir, Err: err}, os.Remove(dir))
	}
	return dir, nil
}

func removeHostDir(dir string) error {
	// EINVAL: the directory is not a mount point.
	if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
		return err
	}
	return os.RemoveAll(dir)
}
