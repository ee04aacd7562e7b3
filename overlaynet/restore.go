package overlaynet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/overlaynet/hostport"
	"github.com/dhow-project/dhow/runtime"
)

// restoreTimeout limits how long a starting daemon waits for the addresses of
// containers whose records have none.
const restoreTimeout = 5 * time.Second

// Restore takes over from an earlier process. Call it once, before anything else.
//
// The sandboxes in have keep their addresses, ports and traffic. Everything else
// that has our mark is removed, except for tunnels that the Source does not know
// about yet. A sandbox that cannot be kept is reported, and the others go on.
func (m *Manager) Restore(ctx context.Context, have []Restored) error {
	m.restoring.Lock()
	defer m.restoring.Unlock()
	kept, errs := m.reserveAll(ctx, have)
	used := m.reg.selectNetworks((*network).used)
	for _, n := range used {
		errs = append(errs, m.adoptBridge(ctx, n))
	}
	plugs := map[string][]desired.Plug{}
	for _, s := range kept {
		plugs[s.ID] = m.reg.plugs(s)
		errs = append(errs, m.adopt(ctx, s, plugs[s.ID]))
	}
	if !m.reg.needsRules() {
		errs = append(errs, m.path.ClearRules(ctx))
	}
	// This must be the first Sync. It opens the resolvers and replaces all rules of
	// the earlier process, so a state that lacked a sandbox would cut that off.
	errs = append(errs, m.syncAll(ctx))
	var segments []desired.Segment
	for _, n := range used {
		segments = append(segments, m.reg.segment(n))
	}
	return errors.Join(append(errs, m.opt.Links.Sweep(ctx, segments, plugs))...)
}

// reserveAll registers the sandboxes with the addresses and ports that they had.
func (m *Manager) reserveAll(ctx context.Context, have []Restored) (kept []*sandbox, errs []error) {
	ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
	defer cancel()
	var bindings []runtime.PortBinding
	for _, r := range have {
		bindings = append(bindings, r.Connected.Ports...)
	}
	m.reg.withPorts(func(t *hostport.Table) { t.Inherit(bindings) })
	defer m.reg.withPorts(func(t *hostport.Table) { t.Inherit(nil) })
	m.reg.observe()
	for _, r := range have {
		s, err := m.reserve(ctx, r)
		if err != nil {
			errs = append(errs, fmt.Errorf("restore network of %s: %w", r.name(), err))
			continue
		}
		kept = append(kept, s)
	}
	m.reg.observe() // the Source may have learned more during a wait for addresses
	return kept, errs
}

// adopt brings a sandbox up even if its links cannot be repaired, because its container runs.
func (m *Manager) adopt(ctx context.Context, s *sandbox, plugs []desired.Plug) error {
	defer m.locks.lock(s.ID)()
	netns, err := m.opt.Links.SetSandbox(ctx, s.ID, plugs)
	m.reg.update(s, func() { s.netns, s.phase = netns, up })
	m.announcer.changed(s, s.endpoints...) // the managers may have dropped it
	return err
}
