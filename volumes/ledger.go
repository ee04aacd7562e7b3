package volumes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/runtime"
)

// ledger lists the named volumes that this node should have, so that a lost volume is
// not mistaken for a new or a removed one. Its file is outside the volumes directory,
// which may be a disk of its own that was not mounted.
type ledger struct {
	path string
	log  *slog.Logger

	Volumes map[string]string `json:"volumes"`           // IDs by name
	Removed []string          `json:"removed,omitempty"` // IDs, oldest first
}

// maxRemoved bounds ledger.Removed. The managers need an entry only until the node's
// next report.
const maxRemoved = 64

// openLedger reads the ledger and adds the volumes that were found on disk.
func openLedger(path string, found map[string]*entry, log *slog.Logger) *ledger {
	l := &ledger{path: path, log: log}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, l)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the list of volumes is unreadable and is rebuilt", "path", path, "error", err)
	}
	if l.Volumes == nil {
		l.Volumes = map[string]string{}
	}
	for name := range l.Volumes {
		if found[name] == nil {
			log.Error("volume is missing from the disk", "volume", name)
		}
	}
	changed := false
	for name, e := range found {
		if id, listed := l.Volumes[name]; !e.v.Anonymous && (!listed || id != e.v.ID()) {
			l.list(e.v)
			changed = true
		}
	}
	if changed {
		l.save()
	}
	return l
}

func (l *ledger) has(name string) bool {
	_, listed := l.Volumes[name]
	return listed
}

func (l *ledger) list(v Volume) {
	id := v.ID()
	l.Volumes[v.Name] = id
	l.Removed = slices.DeleteFunc(l.Removed, func(removed string) bool { return removed == id })
}

// add records a volume after its directory has appeared. It replaces a lost one.
func (l *ledger) add(v Volume) {
	if v.Anonymous {
		return
	}
	l.remove(v.Name)
	l.list(v)
	l.save()
}

// remove records a removal before the directory disappears.
func (l *ledger) remove(name string) {
	if !l.has(name) {
		return
	}
	if id := l.Volumes[name]; id != "" {
		l.Removed = append(l.Removed[max(0, len(l.Removed)+1-maxRemoved):], id)
	}
	delete(l.Volumes, name)
	l.save()
}

// save never fails, because removing a volume must work on a full disk. It deletes a
// file that it cannot update: the next start rebuilds a missing ledger, whereas an
// outdated one would report removed volumes as lost.
func (l *ledger) save() {
	data, err := json.Marshal(l)
	if err == nil {
		err = durable.Replace(l.path, data, 0o600, false)
	}
	if err != nil {
		l.log.Warn("write the list of volumes", "error", errors.Join(err, durable.Remove(l.path)))
	}
}

// checkNotLost refuses to create an empty volume in place of a lost one.
func (m *Manager) checkNotLost(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.vols[name] != nil || !m.ledger.has(name) {
		return nil
	}
	return fmt.Errorf("volume %s is missing from %s: mount its disk and restart the daemon, or `dhow volume restore` it; "+
		"to start empty, run `dhow volume rm --force %[1]s` on this node: %[3]w", name, m.root, runtime.ErrConflict)
}

// Expect fails if the volume with this ID is neither here nor was removed on purpose.
// The ID comes from the managers, because a disk that was set back has an old ledger
// too. An empty ID matches anything.
func (m *Manager) Expect(name, id string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if id == "" || slices.Contains(m.ledger.Removed, id) {
		return nil
	}
	if e := m.vols[name]; e != nil && (e.v.ID() == id || e.v.ID() == "") {
		return nil
	}
	return fmt.Errorf("the volume %s that services used is missing from %s: mount its disk and restart the daemon, or `dhow volume restore` it: %w",
		name, m.root, runtime.ErrConflict)
}

// forgetLost gives up a lost volume. It reports whether there was one.
func (m *Manager) forgetLost(name string) bool {
	m.mu.Lock()
	lost := m.vols[name] == nil && m.ledger.has(name)
	if lost {
		m.ledger.remove(name)
	}
	m.mu.Unlock()
	if lost {
		m.publish("destroy", name, map[string]string{"driver": DefaultDriver})
	}
	return lost
}
