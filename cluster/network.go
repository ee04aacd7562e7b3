package cluster

import (
	"context"
	"fmt"

	"github.com/dhow-project/dhow/cluster/allocate"
	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// DefaultNetwork is the network of containers that name none. Bootstrap creates it.
const DefaultNetwork = "bridge"

// CreateNetwork creates a network that belongs to no stack and returns it with its ID
// and subnets.
func (m *Manager) CreateNetwork(ctx context.Context, n stack.Network) (stack.Network, error) {
	if n.Name == "" {
		return n, fmt.Errorf("create network: no name: %w", runtime.ErrInvalid)
	}
	if n.Name == stack.IngressNetwork {
		return n, fmt.Errorf("create network %s: the cluster has a network of this name for itself: %w", n.Name, runtime.ErrForbidden)
	}
	if err := m.write.Lock(ctx); err != nil {
		return n, err
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	if old := snap.Network(n.Name); old != nil && old.Name == n.Name {
		return n, fmt.Errorf("create network %s: it exists: %w", n.Name, runtime.ErrConflict)
	}
	n.Stack, n.Key, n.External = "", "", false
	rec, err := m.networks.Network(snap, n, allocate.Used(snap), wallclock.Now().UnixNano())
	if err != nil {
		return n, err
	}
	_, err = m.write.Propose(ctx, []state.Change{{Network: rec}})
	return rec.Network, err
}

// RemoveNetwork removes a network that no stack made or uses.
func (m *Manager) RemoveNetwork(ctx context.Context, nameOrID string) error {
	if err := m.write.Lock(ctx); err != nil {
		return err
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	n := snap.Network(nameOrID)
	switch {
	case n == nil:
		return fmt.Errorf("network %s: %w", nameOrID, runtime.ErrNotFound)
	case n.Name == DefaultNetwork:
		return fmt.Errorf("network %s is the default network and stays: %w", n.Name, runtime.ErrForbidden)
	case view.IsIngress(n):
		return fmt.Errorf("network %s is the cluster's own, of published ports, and stays: %w", n.Name, runtime.ErrForbidden)
	case n.Network.Stack != "" && snap.Stack(n.Network.Stack) != nil:
		return fmt.Errorf("network %s belongs to stack %s: %w", n.Name, n.Network.Stack, runtime.ErrConflict)
	}
	if err := deploy.CheckNetworkUnused(snap, n.Name); err != nil {
		return err
	}
	_, err := m.write.Propose(ctx, []state.Change{{Delete: &state.Key{Table: state.TableNetwork, Name: n.Name}}})
	return err
}

// Network finds a network by name, ID or unique ID prefix.
func (m *Manager) Network(nameOrID string) (stack.Network, bool) {
	if n := m.store.Snapshot().Network(nameOrID); n != nil {
		return n.Network, true
	}
	return stack.Network{}, false
}

// Networks returns all networks, by name.
func (m *Manager) Networks() []stack.Network {
	var out []stack.Network
	for _, n := range m.store.Snapshot().Networks() {
		out = append(out, n.Network)
	}
	return out
}
