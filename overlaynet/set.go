package overlaynet

import (
	"context"
	"errors"
	"reflect"
	"sync"
)

// Set makes the node match c. It removes other sandboxes and idle bridges, and
// recreates sandboxes that differ. Repeating it repairs what another program has
// changed in the kernel, and otherwise writes nothing. The zero Config removes
// everything that has our mark, and nothing else.
func (m *Manager) Set(ctx context.Context, c Config) error {
	want := map[string]Sandbox{}
	for _, r := range c.Sandboxes {
		want[r.ID] = r.Sandbox
	}
	errs := m.disconnectAll(ctx, m.reg.selectSandboxes(func(s *sandbox) bool { return !reflect.DeepEqual(want[s.ID], s.Sandbox) }))
	for _, r := range c.Sandboxes {
		unlock := m.locks.lock(r.ID)
		errs = append(errs, m.connect(ctx, r))
		unlock()
		m.SetReady(r.ID, r.Ready)
	}
	errs = append(errs, m.prune(ctx, func(*network) bool { return true }))
	if len(want) > 0 {
		return errors.Join(append(errs, m.repair(ctx))...)
	}
	m.reg.turnOff()
	return errors.Join(append(errs, m.sync(ctx), m.path.ClearRules(ctx), m.opt.Links.Sweep(ctx, nil, nil))...)
}

// disconnectAll works concurrently, because the kernel deletes many links
// together as fast as one.
func (m *Manager) disconnectAll(ctx context.Context, ids []string) []error {
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { errs[i] = m.Disconnect(ctx, id) })
	}
	wg.Wait()
	return errs
}
