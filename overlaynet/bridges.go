package overlaynet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

// ensureBridge makes a network ready for a sandbox that has addresses in it.
//
// A network that is removed and created again often gets the same subnet. The
// old bridge has to go first. Otherwise the new network would adopt the old
// resolver, and lose it when the old network is pruned.
func (m *Manager) ensureBridge(ctx context.Context, n *network) error {
	if m.reg.hasBridge(n) {
		return nil
	}
	err := m.retryBusy(ctx, func() error {
		if err := m.reg.checkSubnetsIdle(n); err != nil {
			return err
		}
		return m.prune(ctx, func(o *network) bool { return o.SharesGateway(n.Spec) })
	})
	if err != nil {
		return err
	}
	return m.createBridge(ctx, n)
}

// createBridge creates or completes the bridge of a network that has sandboxes.
func (m *Manager) createBridge(ctx context.Context, n *network) error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	want := m.reg.beginCreate(n)
	if want == nil {
		return nil
	}
	if err := m.path.Create(ctx, want); err != nil {
		return err
	}
	m.reg.endCreate(n, bridgeCreated)
	return nil
}

// adoptBridge takes over the bridge of an earlier process, even a broken one.
func (m *Manager) adoptBridge(ctx context.Context, n *network) error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	want := m.reg.beginCreate(n)
	if want == nil {
		return nil
	}
	err := m.path.Adopt(ctx, want)
	m.reg.endCreate(n, bridgeAdopted)
	return err
}

// prune removes the networks that match and have no sandboxes.
func (m *Manager) prune(ctx context.Context, match func(*network) bool) error {
	var errs []error
	for _, n := range m.reg.selectNetworks(func(n *network) bool { return !n.used() && match(n) }) {
		errs = append(errs, m.removeNetwork(ctx, n))
	}
	return errors.Join(errs...)
}

// pruneDeleted removes the idle networks that the cluster has deleted. Other
// idle bridges stay for their next container.
func (m *Manager) pruneDeleted(ctx context.Context) error {
	return m.prune(ctx, func(n *network) bool {
		_, exists := m.opt.Source.Network(n.ID)
		return !exists
	})
}

func (m *Manager) removeNetwork(ctx context.Context, n *network) error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	was, ok := m.reg.beginRemove(n)
	if !ok {
		return nil
	}
	if was != bridgeAbsent {
		if err := m.path.Remove(ctx, m.reg.segment(n)); err != nil {
			return fmt.Errorf("remove network %s: %w", n.Def.Name, err)
		}
	}
	m.reg.endRemove(n)
	return nil
}

func (r *registry) hasBridge(n *network) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return n.bridge == bridgeCreated
}

// checkSubnetsIdle returns a busyError if a bridge with a subnet of n still has sandboxes.
func (r *registry) checkSubnetsIdle(n *network) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.networks {
		if o != n && o.bridge.active() && o.used() && o.SharesGateway(n.Spec) {
			err := fmt.Errorf("network %s has the subnet of network %s (%s), which still has containers on this node", n.Def.Name, o.Def.Name, o.ID)
			return &busyError{err, slices.Sorted(maps.Keys(o.members))[0], r.released}
		}
	}
	return nil
}

// beginCreate returns the network's first state, or nil if there is nothing to create.
func (r *registry) beginCreate(n *network) *desired.Network {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n.bridge == bridgeCreated || !n.used() {
		return nil
	}
	if n.bridge == bridgeAbsent {
		n.bridge = bridgePartial
	}
	return n.desired()
}

func (r *registry) endCreate(n *network, state bridgeState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n.bridge = state
	r.dirty.networks[n] = true
}

// beginRemove fails if a sandbox has joined the network, or if it is gone already.
func (r *registry) beginRemove(n *network) (was bridgeState, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	was, ok = n.bridge, !n.used() && r.networks[n.ID] == n
	if ok && was.active() {
		n.bridge = bridgePartial
	}
	return was, ok
}

func (r *registry) endRemove(n *network) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n.bridge = bridgeAbsent
	if !n.used() { // otherwise a new sandbox is waiting to create the bridge again
		delete(r.networks, n.ID)
	}
}
