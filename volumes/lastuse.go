package volumes

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/dhow-project/dhow/internal/wallclock"
)

// markUsed notes that a container or a restore uses a volume. The time is kept as the
// modification time of the definition, which takes no space on a full disk.
func (m *Manager) markUsed(e *entry) {
	if e.v.Anonymous {
		return
	}
	if err := os.Chtimes(filepath.Join(e.dir, metaName), time.Time{}, wallclock.Now()); err != nil {
		m.cfg.Log.Debug("note the use of a volume", "volume", e.v.Name, "error", err)
	}
	m.mu.Lock()
	first := !e.used
	e.used = true
	m.mu.Unlock()
	if first {
		select {
		case m.firstUse <- struct{}{}:
		default:
		}
	}
}

// FirstUse receives a value after a volume has ceased to be blank. That is the only
// change of Disk that publishes no event.
func (m *Manager) FirstUse() <-chan struct{} { return m.firstUse }

// LastUse returns when a volume was last mounted, unmounted or written, and whether it
// is mounted now. It reads the times of all files, because a power cut leaves no record
// of an unmount.
func (m *Manager) LastUse(ctx context.Context, name string) (last time.Time, mounted bool, err error) {
	e, err := m.entry(name)
	if err != nil {
		return last, false, err
	}
	e.op.Lock()
	mounted = len(e.mounted) > 0
	e.op.Unlock()
	if mounted {
		return wallclock.Now(), true, nil
	}
	err = filepath.WalkDir(e.dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := d.Info(); err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
		return ctx.Err()
	})
	return last, false, err
}
