package overlaynet

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/dhow-project/dhow/runtime"
)

// Connect creates a sandbox with its namespace, links, addresses, names and
// published ports. If it fails, nothing is left. Repeating it with the same
// Sandbox changes nothing. A new sandbox is not ready.
func (m *Manager) Connect(ctx context.Context, sb Sandbox) (*Connected, error) {
	defer m.locks.lock(sb.ID)()
	if err := m.connect(ctx, Restored{Sandbox: sb}); err != nil {
		return nil, err
	}
	return m.reg.connected(sb.ID), nil
}

// connect replaces a sandbox that differs. The caller holds the sandbox's lock.
func (m *Manager) connect(ctx context.Context, want Restored) error {
	if old := m.reg.sandbox(want.ID); old != nil {
		if old.phase != leaving && reflect.DeepEqual(old.Sandbox, want.Sandbox) {
			return nil
		}
		if err := m.disconnect(ctx, old); err != nil {
			return err
		}
	}
	s, err := m.reserve(ctx, want)
	if err != nil {
		return fmt.Errorf("network of %s: %w", want.name(), err)
	}
	if err := m.start(ctx, s); err != nil {
		return errors.Join(fmt.Errorf("network of %s: %w", want.name(), err), m.disconnect(context.WithoutCancel(ctx), s))
	}
	return nil
}

// reserve registers a sandbox with its addresses and ports.
func (m *Manager) reserve(ctx context.Context, want Restored) (s *sandbox, err error) {
	err = m.announcer.enter(ctx, want, func(given assigned) error {
		return m.retryBusy(ctx, func() (err error) {
			s, err = m.reg.add(want, given)
			return err
		})
	})
	return s, err
}

// start plugs a new sandbox in, and then gives it names and traffic.
func (m *Manager) start(ctx context.Context, s *sandbox) error {
	for _, e := range s.endpoints {
		if err := m.ensureBridge(ctx, e.net); err != nil {
			return err
		}
	}
	netns, err := m.opt.Links.SetSandbox(ctx, s.ID, m.reg.plugs(s))
	if err != nil {
		return err
	}
	m.reg.update(s, func() { s.netns, s.phase = netns, up })
	return m.sync(ctx)
}

// SetReady sets whether a sandbox takes traffic for shared names, virtual
// addresses and ports. Sandboxes that are not ready get it only if none is ready.
func (m *Manager) SetReady(id string, ready bool) {
	defer m.locks.lock(id)()
	s := m.reg.sandboxIn(up, id)
	if s == nil || s.ready == ready {
		return
	}
	m.reg.update(s, func() { s.ready = ready })
	if err := m.sync(context.Background()); err != nil {
		m.opt.Log.Error("addresses and ports of services do not follow a health change; trying again", "container", s.name(), "error", err)
	}
	if !ready {
		for _, e := range m.reg.balanced(s) {
			m.reaper.Draining(e.addrs())
		}
	}
}

// Rename replaces the DNS names of a sandbox in all its networks. Its Name stays,
// because its addresses and ports are held under that.
func (m *Manager) Rename(id string, dnsNames []string) (*Connected, error) {
	defer m.locks.lock(id)()
	s := m.reg.sandboxIn(up, id)
	if s == nil {
		return nil, fmt.Errorf("sandbox %s: %w", id, runtime.ErrNotFound)
	}
	m.reg.update(s, func() { s.DNSNames = dnsNames })
	_ = m.sync(context.Background()) // names do not depend on the rules
	m.announcer.changed(s, s.endpoints...)
	return m.reg.connected(id), nil
}
