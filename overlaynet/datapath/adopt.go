package datapath

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

// Adopt takes over a network of an earlier process. Its containers are running,
// so the resolver and the rules wait for the next Sync, which knows all networks.
// The network is adopted even if Adopt fails to repair its bridge.
func (p *Path) Adopt(ctx context.Context, want *desired.Network) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := &bridge{want: want}
	p.bridges[want.Segment.ID] = b
	return b.syncSegment(ctx, p.cfg.Links)
}

// RetryRefused gives a transaction of its own to each adopted network that the
// rules lack. Call it after a Sync whose rules were accepted.
func (p *Path) RetryRefused(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.admitLocked(ctx, slices.Sorted(maps.Keys(p.bridges))...)
}

// finishAdoption precedes the transaction of a single network, which must not be
// the one that replaces the earlier process's rules. If that network is an
// adopted one, finishAdoption also applies its rules.
func (p *Path) finishAdoption(ctx context.Context, id string) (adopted bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.takingOverLocked() {
		_, err = p.syncLocked(ctx) // links that fail stay pending
	}
	adopted = p.bridges[id] != nil
	if adopted && err == nil {
		err = p.admitLocked(ctx, id)
	}
	return adopted, err
}

// takingOverLocked reports whether there are adopted networks and Rules has
// accepted none yet.
func (p *Path) takingOverLocked() bool { return len(p.bridges) > 0 && len(p.filter.networks) == 0 }

// takeOverLocked replaces the rules of the earlier process. The first transaction
// that succeeds cuts off every network that it lacks, whereas a refused one
// changes nothing. So it tries all networks, then all but one, and only then
// adds them one by one.
func (p *Path) takeOverLocked(ctx context.Context) error {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(p.bridges)), func(id string) bool { return !p.bridges[id].listening })
	err := p.syncRulesLocked(ctx, ids)
	for i := 0; err != nil && i < len(ids); i++ {
		err = p.syncRulesLocked(ctx, slices.Concat(ids[:i], ids[i+1:]))
	}
	if err != nil {
		err = p.syncRulesLocked(ctx, nil)
	}
	if err == nil {
		_ = p.admitLocked(ctx, ids...) // RetryRefused and Create report the networks that stay out
	}
	return err
}

// admitLocked adds those of the networks that the rules lack, one at a time.
func (p *Path) admitLocked(ctx context.Context, ids ...string) error {
	var errs []error
	for _, id := range ids {
		if !p.filter.lacks(id) {
			continue
		}
		b := p.bridges[id]
		if err := b.open(ctx, p.cfg.Links, p.cfg.Names); err != nil {
			errs = append(errs, err)
		} else if err := p.syncRulesLocked(ctx, []string{id}); err != nil {
			errs = append(errs, fmt.Errorf("network %s: %w", b.want.Segment.Name, err))
		}
	}
	return errors.Join(errs...)
}
