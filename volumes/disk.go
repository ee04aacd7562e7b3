package volumes

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/stack"
)

// ID tells volumes of one name apart. The creation time serves only as a nonce, so a
// wrong clock does no harm and the volumes of older releases have an ID too. It is
// empty for a volume whose definition is unreadable.
func (v Volume) ID() string {
	if v.Created.IsZero() {
		return ""
	}
	return fingerprint(v.Name, v.Created.UnixNano())
}

// Disk describes the named volumes for the cluster's managers.
func (m *Manager) Disk() *stack.Disk {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := &stack.Disk{ID: m.disk, Volumes: map[string]stack.DiskVolume{}, Removed: slices.Clone(m.ledger.Removed)}
	for name, e := range m.vols {
		if !e.v.Anonymous {
			e.used = e.used || len(e.v.Options) > 0 || hasFiles(e.v.Mountpoint)
			shared := !stack.Volume{Labels: e.v.Labels, DriverOpts: e.v.Options}.OneNode()
			d.Volumes[name] = stack.DiskVolume{ID: e.v.ID(), Blank: !e.used, Shared: shared}
		}
	}
	return d
}

func hasFiles(path string) bool {
	dir, err := os.Open(path)
	if err != nil {
		return false
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	return err == nil
}

// diskID identifies a directory on this machine. Nothing that is stored could do that,
// because a clone would have it too. A copy of the files has another inode and birth
// time, and a copy of the block device runs on other hardware.
func diskID(dir, hardware string) (string, error) {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return "", &os.PathError{Op: "statx", Path: dir, Err: err}
	}
	return fingerprint(st.Ino, st.Btime.Sec, st.Btime.Nsec, hardware), nil
}

func fingerprint(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return hex.EncodeToString(sum[:8])
}
