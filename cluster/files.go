package cluster

import (
	"context"
	"fmt"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/stack"
)

// CreateFile stores a secret or config that belongs to no stack.
func (m *Manager) CreateFile(ctx context.Context, kind string, v stack.Secret) error {
	return m.updateFile(ctx, kind, v.Name, func(snap *state.Snapshot) ([]state.Change, error) {
		return m.vault.Create(snap, kind, v)
	})
}

// RemoveFile removes a secret or config that no stack owns or uses.
func (m *Manager) RemoveFile(ctx context.Context, kind, name string) error {
	return m.updateFile(ctx, kind, name, func(snap *state.Snapshot) ([]state.Change, error) {
		return vault.Remove(snap, kind, name)
	})
}

// updateFile is writer.update, but names the file if the lock cannot be taken.
func (m *Manager) updateFile(ctx context.Context, kind, name string, decide func(*state.Snapshot) ([]state.Change, error)) error {
	if err := m.write.Lock(ctx); err != nil {
		return fmt.Errorf("%s %s: %w", kind, name, err)
	}
	defer m.write.Unlock()
	return m.write.updateLocked(ctx, decide)
}

// Files lists the secrets or configs that belong to no stack, without their contents.
func (m *Manager) Files(kind string) []stack.Secret {
	return vault.Standalone(m.store.Snapshot(), kind)
}

// FileContent returns the current content of a secret or config, for a standalone container.
func (m *Manager) FileContent(kind, name string) ([]byte, error) {
	return m.vault.Current(m.store.Snapshot(), kind, name)
}
