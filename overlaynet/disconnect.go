package overlaynet

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Disconnect removes a sandbox. An unknown ID is not an error.
func (m *Manager) Disconnect(ctx context.Context, id string) error {
	defer m.locks.lock(id)()
	if s := m.reg.sandbox(id); s != nil {
		return m.disconnect(ctx, s)
	}
	return nil
}

// disconnect withdraws names and ports first, so that no new traffic arrives. It
// frees the addresses only when their rules and links are gone. After a failure
// the sandbox stays in the phase leaving, and the next call continues. The caller
// holds the sandbox's lock.
func (m *Manager) disconnect(ctx context.Context, s *sandbox) error {
	m.reg.retire(s)
	if err := errors.Join(m.sync(ctx), m.opt.Links.RemoveSandbox(ctx, s.ID, m.reg.plugs(s))); err != nil {
		return fmt.Errorf("remove network of %s: %w", s.name(), err)
	}
	balanced := m.reg.balanced(s)
	m.reg.remove(s)
	for _, e := range balanced {
		m.reaper.Gone(e.net.ID, e.addrs())
	}
	m.announcer.changed(s, s.endpoints...)
	return nil
}

// busyTimeout limits the wait for an address that another sandbox still holds.
const busyTimeout = 20 * time.Second

// retryBusy repeats try while it returns a busyError. The managers reassign an
// address only when its holder is about to go, so the wait is short.
func (m *Manager) retryBusy(ctx context.Context, try func() error) error {
	deadline := time.Now().Add(busyTimeout)
	for {
		err := try()
		busy, ok := errors.AsType[*busyError](err)
		if !ok {
			return err
		}
		if m.reg.sandboxIn(leaving, busy.holder) != nil { // its removal may have failed
			if err := m.finishLeaving(ctx, busy.holder); err != nil {
				return errors.Join(busy.error, err)
			}
		}
		select {
		case <-busy.released:
		case <-time.After(time.Until(deadline)):
			return busy.error
		case <-ctx.Done():
			return errors.Join(busy.error, ctx.Err())
		}
	}
}

// finishLeaving removes a sandbox, unless it has been connected again meanwhile.
func (m *Manager) finishLeaving(ctx context.Context, id string) error {
	defer m.locks.lock(id)()
	if s := m.reg.sandboxIn(leaving, id); s != nil {
		return m.disconnect(ctx, s)
	}
	return nil
}
