package datapath

import (
	"context"
	"errors"
	"fmt"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

// Create makes a network's bridge, resolver and isolation, so that sandboxes can
// be plugged in. The rest of the state follows when Changes returns it. If
// Create fails, Remove cleans up. For an adopted network it adds what is missing.
//
// The network's rules get a transaction of their own. If the kernel refused them
// in a Sync, they would stay pending and block the changes of all other networks.
func (p *Path) Create(ctx context.Context, want *desired.Network) error {
	if adopted, err := p.finishAdoption(ctx, want.Segment.ID); adopted || err != nil {
		return err
	}
	b := &bridge{want: want}
	if err := b.open(ctx, p.cfg.Links, p.cfg.Names); err != nil {
		return err
	}
	var t transaction
	t.segment(&want.Segment, b.resolvers)
	if err := p.commit(ctx, &t); err != nil {
		return fmt.Errorf("network %s: %w", want.Segment.Name, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	id := want.Segment.ID
	p.bridges[id] = b
	if p.filter.networks[id] == nil { // a failed Remove leaves its state behind
		p.filter.networks[id] = &desired.Network{Segment: want.Segment, Zone: want.Zone}
	}
	return nil
}

// Remove removes a network that has no sandboxes. It may be repeated.
func (p *Path) Remove(ctx context.Context, s desired.Segment) error {
	p.mu.Lock()
	delete(p.bridges, s.ID)
	delete(p.pending, s.ID)
	err := p.removeRulesLocked(ctx, s.ID)
	p.mu.Unlock() // deleting a link is slow, and other networks need not wait for it
	p.cfg.Names.RemoveZone(s.ID)
	return errors.Join(err, p.cfg.Links.RemoveSegment(ctx, s))
}

func (p *Path) removeRulesLocked(ctx context.Context, id string) error {
	have := p.filter.networks[id]
	if have == nil {
		return nil
	}
	t := transaction{virtual: p.cfg.Links.BridgeFilter()}
	t.network(id, have, noNetwork, nil)
	if err := p.commit(ctx, &t); err != nil {
		return err
	}
	delete(p.filter.networks, id)
	return nil
}
