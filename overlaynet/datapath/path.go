package datapath

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

// Update holds the desired states that may have changed.
type Update struct {
	Networks []*desired.Network       // only networks between Create or Adopt and Remove
	Ports    map[string]desired.Ports // by service, or by the ID of a sandbox without one
	Ingress  *desired.Ingress         // nil: unchanged or not known
}

// Config of New.
type Config struct {
	Links  Links
	Names  Names
	Rules  Rules
	Reaper *Reaper
	// Changes returns what has changed since its last call. The Path calls it
	// under its own lock, so an older state never overwrites a newer one.
	Changes func() Update
}

// Path keeps the drivers in step with the desired state. It is safe for
// concurrent use, but calls of Create and Remove for one network must not overlap.
type Path struct {
	cfg Config

	mu      sync.Mutex               // guards the fields below
	bridges map[string]*bridge       // by network ID
	pending map[string]*bridge       // those whose state is not fully applied
	ports   map[string]desired.Ports // states that are not applied yet
	ingress *desired.Ingress         // the latest state; nil: not known
	mesh    *desired.Ingress         // the state that Links has; nil: not known
	filter  filter
}

// filter holds the states that Rules has.
type filter struct {
	networks map[string]*desired.Network
	ports    map[string]desired.Ports
	ingress  *desired.Ingress
}

func (f *filter) lacks(network string) bool { return f.networks[network] == nil }

func emptyFilter() filter {
	return filter{map[string]*desired.Network{}, map[string]desired.Ports{}, &desired.Ingress{}}
}

// New returns a Path that has touched nothing yet.
func New(c Config) *Path {
	return &Path{cfg: c, bridges: map[string]*bridge{}, pending: map[string]*bridge{}, ports: map[string]desired.Ports{}, filter: emptyFilter()}
}

// Sync applies all changes. It returns the error of the rules, which concerns
// every caller, apart from those of single networks and the mesh.
func (p *Path) Sync(ctx context.Context) (links, rules error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.syncLocked(ctx)
}

func (p *Path) syncLocked(ctx context.Context) (links, rules error) {
	p.pullLocked()
	ids := slices.Sorted(maps.Keys(p.pending))
	errs := make([]error, len(ids))
	for i, id := range ids {
		errs[i] = p.pending[id].syncLinks(ctx, p.cfg.Links)
		p.pending[id].syncRecords(p.cfg.Names, p.cfg.Links.BridgeFilter())
	}
	// A container asks one resolver for the names of all its networks, so no
	// adopted network listens before all have their records.
	for i, id := range ids {
		errs[i] = errors.Join(errs[i], p.pending[id].listen(p.cfg.Names))
	}
	links = errors.Join(errors.Join(errs...), p.syncMeshLocked(ctx))
	if p.takingOverLocked() {
		rules = p.takeOverLocked(ctx)
	} else {
		rules = p.syncRulesLocked(ctx, slices.DeleteFunc(slices.Clone(ids), p.filter.lacks))
	}
	for i, id := range ids {
		if rules == nil && errs[i] == nil {
			delete(p.pending, id)
		}
	}
	return links, rules
}

// RepairLinks has Links compare every bridge and the mesh with the kernel. That
// includes idle bridges, which must be intact when their next container arrives.
func (p *Path) RepairLinks(ctx context.Context) error {
	p.mu.Lock()
	p.pullLocked()
	p.mesh = nil
	errs := []error{p.syncMeshLocked(ctx)}
	ids := slices.Sorted(maps.Keys(p.bridges))
	p.mu.Unlock()
	for _, id := range ids {
		p.mu.Lock() // for one bridge at a time, so that containers can start in between
		if b := p.bridges[id]; b != nil {
			b.segment = nil
			errs = append(errs, b.syncSegment(ctx, p.cfg.Links))
		}
		p.mu.Unlock()
	}
	return errors.Join(errs...)
}

// ClearRules removes all rules, including those of an earlier process. It is
// meant for a node that has no sandboxes and publishes no ports.
func (p *Path) ClearRules(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.filter = emptyFilter()
	return p.cfg.Rules.Clear(ctx)
}

// Warnings explains what this host lacks for this data path.
func (p *Path) Warnings() []string {
	if p.cfg.Links.BridgeFilter() {
		return nil
	}
	return []string{"the kernel module br_netfilter is missing: names of services lead to their containers instead of to virtual addresses; `modprobe br_netfilter` loads it"}
}

func (p *Path) pullLocked() {
	u := p.cfg.Changes()
	for _, n := range u.Networks {
		b := p.bridges[n.Segment.ID]
		b.want = n
		p.pending[n.Segment.ID] = b
	}
	maps.Copy(p.ports, u.Ports)
	p.ingress = cmp.Or(u.Ingress, p.ingress)
}

func (p *Path) syncMeshLocked(ctx context.Context) error {
	if p.ingress == p.mesh {
		return nil
	}
	if p.mesh == nil || !p.mesh.SameMesh(p.ingress) {
		if err := p.cfg.Links.SetMesh(ctx, p.ingress.Mesh()); err != nil {
			p.mesh = nil
			return fmt.Errorf("mesh for published ports: %w", err)
		}
	}
	p.mesh = p.ingress
	return nil
}

// syncRulesLocked applies these networks, the ports and the mesh in one transaction.
func (p *Path) syncRulesLocked(ctx context.Context, networks []string) error {
	t := transaction{virtual: p.cfg.Links.BridgeFilter()}
	for _, id := range networks {
		b := p.bridges[id]
		t.network(id, cmp.Or(p.filter.networks[id], noNetwork), b.want, b.resolvers)
	}
	for group, want := range p.ports {
		t.ports(p.filter.ports[group], want)
	}
	ingress := cmp.Or(p.ingress, p.filter.ingress)
	t.ingress(p.filter.ingress, ingress)
	if err := p.commit(ctx, &t); err != nil {
		return err
	}
	for _, id := range networks {
		p.filter.networks[id] = p.bridges[id].want
	}
	for group, want := range p.ports {
		if len(want.Published) == 0 {
			delete(p.filter.ports, group)
		} else {
			p.filter.ports[group] = want
		}
	}
	clear(p.ports)
	p.filter.ingress = ingress
	return nil
}

// commit changes the rules before it has connections ended. In the other order,
// a client that reconnects could reach the same dead backend again.
func (p *Path) commit(ctx context.Context, t *transaction) error {
	if !t.empty() {
		if err := p.cfg.Rules.Apply(ctx, t.Change); err != nil {
			return err
		}
	}
	p.cfg.Reaper.add(t.stale, len(t.stale.gone) > 0)
	return nil
}
