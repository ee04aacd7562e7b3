package marker

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// MissingError says that a data directory lacks what its marker remembers.
type MissingError struct {
	Marker
	File      string // of the marker
	Unmounted bool   // nothing is mounted on Marker.Mount
}

func (e *MissingError) Error() string {
	was, remedy := "ran stacks", "mount its disk or put the directory back"
	if e.Cluster != "" {
		was = fmt.Sprintf("was node %s of cluster %s", e.Node, e.Cluster)
	}
	if e.Unmounted {
		remedy = "mount the disk on " + e.Mount
	}
	return fmt.Sprintf("the data in %s is missing, and this machine %s: %s, then start the daemon; to start as a new, empty machine instead, run `rm %s`",
		e.DataDir, was, remedy, e.File)
}

// Check returns a *MissingError if a daemon must not start on dataDir. It creates
// nothing. A marker that cannot be read never keeps a daemon from starting.
func (d Dir) Check(dataDir string) error {
	m, err := read(d.path(dataDir))
	if err != nil || m.DataDir != dataDir || !absent(filepath.Join(dataDir, "node", "member.json")) {
		return nil //nolint:nilerr // see above
	}
	member := m.Cluster != ""
	empty := absent(filepath.Join(dataDir, "engine"))
	unmounted := m.Mount != "" && !isMountPoint(m.Mount)
	// Data without a membership is normal after a leave, unless it lies under the mount point.
	if member && (empty || unmounted) || empty && unmounted {
		return &MissingError{m, d.path(dataDir), unmounted}
	}
	return nil
}

// CheckSocket is Check for the data directory that was last served on a socket.
func (d Dir) CheckSocket(socket string) error {
	var missing error
	entries, _ := os.ReadDir(string(d)) // no directory, no markers
	for _, entry := range entries {
		m, err := read(filepath.Join(string(d), entry.Name()))
		if err != nil || m.Socket != socket {
			continue
		}
		missing = d.Check(m.DataDir)
		if missing == nil { // any other marker is left from a directory that was moved
			break
		}
	}
	return missing
}

// MountOf returns the mount point of the file system that holds dir, or "" for the root.
func MountOf(dir string) string {
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		dir = resolved
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if isMountPoint(dir) {
			return dir
		}
	}
	return ""
}

// isMountPoint asks the kernel. Before Linux 5.8 it compares devices, which misses
// bind mounts within one file system.
func isMountPoint(dir string) bool {
	var st, parent unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, 0, &st); err != nil {
		return false
	}
	if st.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT != 0 {
		return st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
	}
	err := unix.Statx(unix.AT_FDCWD, filepath.Dir(dir), 0, 0, &parent)
	return err == nil && (st.Dev_major != parent.Dev_major || st.Dev_minor != parent.Dev_minor)
}
