package overlaynet

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// ConnectNetwork adds a network to a running sandbox. Its Nameservers may change.
func (m *Manager) ConnectNetwork(ctx context.Context, id string, at stack.Attachment) (*Connected, error) {
	defer m.locks.lock(id)()
	s := m.reg.sandboxIn(up, id)
	switch {
	case s == nil:
		return nil, fmt.Errorf("sandbox %s: %w", id, runtime.ErrNotFound)
	case s.None:
		return nil, fmt.Errorf("%s has network mode none: %w", s.name(), runtime.ErrForbidden)
	case s.endpoint(at.Network) != nil: // checked early, or the managers would assign a second address
		return nil, fmt.Errorf("connect %s: network %s: connected twice: %w", s.name(), at.Network, runtime.ErrConflict)
	}
	before := s.routes()
	e, err := m.reserveEndpoint(ctx, s, at)
	if err != nil {
		return nil, fmt.Errorf("connect %s: %w", s.name(), err)
	}
	if err := m.attach(ctx, s, e, before); err != nil {
		return nil, errors.Join(fmt.Errorf("connect %s: %w", s.name(), err), m.detach(context.WithoutCancel(ctx), s, e))
	}
	return m.reg.connected(id), nil
}

// DisconnectNetwork removes a network from a running sandbox.
func (m *Manager) DisconnectNetwork(ctx context.Context, id, nameOrID string) (*Connected, error) {
	defer m.locks.lock(id)()
	s := m.reg.sandboxIn(up, id)
	e := s.endpoint(nameOrID)
	if e == nil {
		return nil, fmt.Errorf("%s is not connected to network %s: %w", id, nameOrID, runtime.ErrNotFound)
	}
	if err := m.detach(ctx, s, e); err != nil {
		return nil, err
	}
	return m.reg.connected(id), nil
}

func (m *Manager) reserveEndpoint(ctx context.Context, s *sandbox, at stack.Attachment) (e *endpoint, err error) {
	want := Restored{Sandbox: s.Sandbox}
	want.Attachments = []stack.Attachment{at}
	err = m.announcer.enter(ctx, want, func(given assigned) error {
		return m.retryBusy(ctx, func() (err error) {
			e, err = m.reg.addEndpoint(s, at, given)
			return err
		})
	})
	return e, err
}

func (m *Manager) attach(ctx context.Context, s *sandbox, e *endpoint, before routes) error {
	if err := m.ensureBridge(ctx, e.net); err != nil {
		return err
	}
	if _, err := m.opt.Links.SetSandbox(ctx, s.ID, m.reg.plugs(s)); err != nil {
		return err
	}
	if err := m.reroute(ctx, s, before); err != nil {
		return err
	}
	if err := m.reg.activateEndpoints(s); err != nil {
		return err
	}
	return m.sync(ctx)
}

func (m *Manager) detach(ctx context.Context, s *sandbox, e *endpoint) error {
	before, plug := s.routes(), m.reg.plugs(s)[slices.Index(s.endpoints, e)]
	m.reg.retireEndpoint(s, e)
	err := errors.Join(m.sync(ctx), m.opt.Links.Unplug(ctx, s.ID, plug), m.reroute(ctx, s, before))
	m.reg.removeEndpoint(s, e)
	m.announcer.changed(s, e)
	if err != nil {
		return fmt.Errorf("disconnect %s from %s: %w", s.name(), e.net.Def.Name, err)
	}
	return nil
}

// reroute updates the default routes if they have moved to other endpoints.
func (m *Manager) reroute(ctx context.Context, s *sandbox, before routes) error {
	if s.routes() == before {
		return nil
	}
	return m.opt.Links.Reroute(ctx, s.ID, m.reg.plugs(s))
}
