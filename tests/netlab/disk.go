package netlab

import (
	"errors"
	"os"
	"sync"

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

// SmallDisks gives each host that is made from now on a data disk that FillDisk can fill.
func (l *Lab) SmallDisks() *Lab {
	l.smallDisks = true
	return l
}

const smallDiskSize = "size=1g"

func (h *Host) mountSmallDisk() {
	if err := os.MkdirAll(h.DataDir, 0o700); err != nil {
		h.t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", h.DataDir, "tmpfs", 0, "mode=0700,"+smallDiskSize); err != nil {
		h.t.Fatalf("mount a disk on %s: %v", h.DataDir, err)
	}
	h.smallDisk = true
}

// FillDisk takes all free space of the host's data disk, until free is called or the
// test ends. It needs SmallDisks.
func (h *Host) FillDisk() (free func()) {
	h.t.Helper()
	if !h.smallDisk {
		h.t.Fatalf("%s has no disk of its own to fill: call SmallDisks first", h.Name)
	}
	f, err := os.CreateTemp(h.DataDir, "filler")
	if err == nil {
		err = os.Remove(f.Name()) // the space stays taken while the file is open
	}
	if err != nil {
		h.t.Fatal(err)
	}
	free = sync.OnceFunc(func() { f.Close() })
	h.t.Cleanup(free)
	for size, step := int64(0), int64(16<<20); step >= int64(os.Getpagesize()); {
		switch err := unix.Fallocate(int(f.Fd()), 0, size, step); {
		case err == nil:
			size += step
		case errors.Is(err, unix.ENOSPC):
			step /= 2
		case !errors.Is(err, unix.EINTR):
			h.t.Fatalf("fill the disk of %s: %v", h.Name, err)
		}
	}
	return free
}
