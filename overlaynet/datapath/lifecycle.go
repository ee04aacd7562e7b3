package datapath

import (
	"context"
	"errors"
	"fmt"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

// Create makes a network's bridge, resolver and isolation, so that sandboxes can
// be plugged in. The rest of the state follows when Changes returns it. If
// Create fails, Remove cleans up.
//
// The network's rules get a transaction of their own. If the kernel refused them
// in a Sync, they would stay pending and block the changes of all other networks.
func (p *Path) Create(ctx context.Context, want *desired.Network) error {
	b, err := p.newBridge(ctx, want)
	if err != nil {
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

// Adopt is Create for a network of an earlier process. It leaves all rules to the
// next Sync, because the first transaction replaces the rules of that process.
func (p *Path) Adopt(ctx context.Context, want *desired.Network) error {
	b, err := p.newBridge(ctx, want)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bridges[want.Segment.ID] = b
	return nil
}

func (p *Path) newBridge(ctx context.Context, want *desired.Network) (*bridge, error) {
	b := &bridge{want: want}
	if err := b.syncSegment(ctx, p.cfg.Links); err != nil {
		return nil, err
	}
	return b, b.syncZone(p.cfg.Names)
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
