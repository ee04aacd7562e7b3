package volumes

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/runtime"
)

// Rename gives a volume that nobody uses another name, and other labels. Its
// content stays as it is. A volume is called as its directory, so that a crash
// leaves it under one of the two names.
func (m *Manager) Rename(ctx context.Context, name, next string, labels map[string]string) error {
	if err := CheckName(next); err != nil {
		return err
	}
	e, err := m.entry(name)
	if err != nil {
		return err
	}
	e.op.Lock()
	defer e.op.Unlock()
	switch {
	case e.gone:
		return fmt.Errorf("volume %s: %w", name, runtime.ErrNotFound)
	case e.recover:
		return fmt.Errorf("rename volume %s: an interrupted restore is to be finished first, when it is next mounted: %w", name, runtime.ErrConflict)
	}
	if err := m.checkUnused(e); err != nil {
		return err
	}
	if driver := m.cfg.Drivers[e.v.Driver]; driver != nil {
		if err := driver.Unmount(ctx, e.v, e.dir); err != nil {
			return fmt.Errorf("rename volume %s: %w", name, err)
		}
	}
	v := e.v.clone()
	v.Name, v.Labels = next, labels
	to := newEntry(v, filepath.Join(m.root, next))
	if err := m.move(e, to); err != nil {
		return fmt.Errorf("rename volume %s: %w", name, err)
	}
	meta, err := json.MarshalIndent(v, "", "  ")
	if err == nil {
		err = durable.Replace(filepath.Join(to.dir, metaName), append(meta, '\n'), 0o600, true)
	}
	if err == nil {
		err = durable.Sync(m.root)
	}
	m.publish("destroy", name, map[string]string{"driver": v.Driver})
	m.publish("create", next, map[string]string{"driver": v.Driver})
	if err != nil {
		return fmt.Errorf("volume %s is %s now: %w", name, next, err)
	}
	return nil
}

// move renames the directory and the record as one. The caller holds e.op.
func (m *Manager) move(e, to *entry) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.checkUnusedLocked(e); err != nil {
		return err
	}
	if m.vols[to.v.Name] != nil {
		return fmt.Errorf("volume %s exists: %w", to.v.Name, runtime.ErrConflict)
	}
	m.ledger.remove(e.v.Name)
	if err := os.Rename(e.dir, to.dir); err != nil {
		m.ledger.add(e.v)
		return err
	}
	delete(m.vols, e.v.Name)
	m.vols[to.v.Name] = to
	m.ledger.add(to.v)
	e.gone = true
	return nil
}
