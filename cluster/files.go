package cluster

import (
	"context"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/stack"
)

// CreateFile stores a secret or config that belongs to no stack.
func (m *Manager) CreateFile(ctx context.Context, kind string, v stack.Secret) error {
	return m.write.update(ctx, func(snap *state.Snapshot) ([]state.Change, error) {
		return m.vault.Create(snap, kind, v)
	})
}

// RemoveFile removes a secret or config that no stack owns or uses.
func (m *Manager) RemoveFile(ctx context.Context, kind, name string) error {
	return m.write.update(ctx, func(snap *state.Snapshot) ([]state.Change, error) {
		return vault.Remove(snap, kind, name)
	})
}

// Files lists the secrets or configs that belong to no stack, without their contents.
func (m *Manager) Files(kind string) []stack.Secret {
	return vault.Standalone(m.store.Snapshot(), kind)
}

// FileContent returns the current content of a secret or config, for a standalone container.
func (m *Manager) FileContent(kind, name string) ([]byte, error) {
	return m.vault.Current(m.store.Snapshot(), kind, name)
}
