package overlaynet

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/dhow-project/dhow/overlaynet/datapath"
	"github.com/dhow-project/dhow/overlaynet/hostport"
	"github.com/dhow-project/dhow/runtime"
)

// Manager runs the node's network. It is safe for concurrent use.
type Manager struct {
	opt       Options
	locks     keyedMutex   // by sandbox ID; allows one change per sandbox at a time
	restoring sync.RWMutex // keeps rounds and repairs from applying half a Restore
	reg       *registry
	path      *datapath.Path
	reaper    *datapath.Reaper
	announcer *announcer
	failures  failures
	damaged   trigger // a driver has seen damage
	failed    trigger // a change was not applied
}

// New returns a Manager that has touched nothing yet. Call Restore first, even
// if no sandbox exists.
func New(o Options) *Manager {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	m := &Manager{opt: o, reg: newRegistry(o), failures: failures{last: map[string]error{}}, damaged: newTrigger(), failed: newTrigger()}
	m.reaper = datapath.NewReaper(o.Links, m.reg)
	m.path = datapath.New(datapath.Config{Links: o.Links, Names: o.Names, Rules: o.Rules, Reaper: m.reaper, Changes: m.reg.changes})
	m.announcer = &announcer{source: o.Source, reg: m.reg, locks: &m.locks, failures: &m.failures, wake: newTrigger(), queue: map[endpointKey]bool{}}
	return m
}

// sync applies the dirty states on behalf of one sandbox, and schedules a repair
// if anything fails. It returns only the error of the rules, because a broken
// tunnel in one network must not keep containers in others from starting.
func (m *Manager) sync(ctx context.Context) error {
	links, rules := m.path.Sync(ctx)
	if links != nil || rules != nil {
		m.failed.fire()
	}
	return rules
}

// Connected describes a sandbox.
func (m *Manager) Connected(id string) (*Connected, bool) {
	c := m.reg.connected(id)
	return c, c != nil
}

// Endpoints returns the endpoints of a network on this node, by sandbox ID.
func (m *Manager) Endpoints(nameOrID string) map[string]runtime.Endpoint {
	return m.reg.endpoints(nameOrID)
}

// Plain returns the IDs of the containers that got addresses from Source.Enter.
func (m *Manager) Plain() []string {
	return m.reg.selectSandboxes(func(s *sandbox) bool { return slices.ContainsFunc(s.endpoints, (*endpoint).standalone) })
}

// Warnings explains what in this host's setup hinders containers' traffic, and
// how to fix it.
func (m *Manager) Warnings() []string {
	return slices.Concat(m.opt.Rules.Warnings(), m.path.Warnings())
}

// Problems returns the Warnings and everything that is failing at present.
func (m *Manager) Problems() []string {
	out := slices.Concat(m.Warnings(), m.reg.fabric().Problems(), m.failures.lines())
	m.reg.withPorts(func(t *hostport.Table) { out = append(out, t.Problems()...) })
	slices.Sort(out)
	return slices.Compact(out)
}
