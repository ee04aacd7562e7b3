package datapath

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

// bridge is what Links and Names have of one network.
type bridge struct {
	want      *desired.Network
	resolvers map[netip.Addr]uint16 // as Listen returned them
	listening bool

	// The state that each step applied last. nil means that the step has not
	// run yet or has failed.
	segment, remotes, records *desired.Network
}

func (b *bridge) syncLinks(ctx context.Context, links Links) error {
	return errors.Join(b.syncSegment(ctx, links), b.syncRemotes(ctx, links))
}

func (b *bridge) syncSegment(ctx context.Context, links Links) error {
	if b.segment == nil || !reflect.DeepEqual(&b.segment.Segment, &b.want.Segment) {
		if err := links.SetSegment(ctx, b.want.Segment); err != nil {
			b.segment = nil
			return fmt.Errorf("network %s: %w", b.want.Segment.Name, err)
		}
	}
	b.segment = b.want
	return nil
}

func (b *bridge) syncRemotes(ctx context.Context, links Links) error {
	if b.want.Segment.Keep {
		return nil
	}
	if b.remotes == nil || !desired.SamePlaces(b.remotes.Remote, b.want.Remote) {
		list := make([]desired.Remote, len(b.want.Remote))
		for i, e := range b.want.Remote {
			list[i] = e.Remote
		}
		if err := links.SetRemotes(ctx, b.want.Segment, list); err != nil {
			b.remotes = nil
			return fmt.Errorf("network %s: containers of other nodes: %w", b.want.Segment.Name, err)
		}
	}
	b.remotes = b.want
	return nil
}

// open creates what the network's rules refer to.
func (b *bridge) open(ctx context.Context, links Links, names Names) error {
	if err := b.syncSegment(ctx, links); err != nil {
		return err
	}
	return b.listen(names)
}

func (b *bridge) listen(names Names) (err error) {
	if !b.listening {
		b.resolvers, err = names.Listen(b.want.Zone)
		b.listening = err == nil
	}
	return err
}

// syncRecords updates the DNS records. Where virtual addresses do not work, the
// names of a service resolve to its containers.
func (b *bridge) syncRecords(names Names, virtual bool) {
	have, id := cmp.Or(b.records, noNetwork), b.want.Segment.ID
	if !reflect.DeepEqual(&have.Zone, &b.want.Zone) {
		names.SetZone(b.want.Zone)
	}
	for old, now := range desired.Diff(have.Services, b.want.Services) {
		if now == nil {
			names.RemoveService(id, old.Name())
		} else if old == nil || !old.SameNames(now) {
			s := now.Names(id)
			if !virtual {
				s.Addrs = nil
			}
			names.SetService(s)
		}
	}
	for old, now := range desired.Diff(have.Remote, b.want.Remote) {
		if now != nil && now.Up {
			names.SetHost(now.Host(id))
		} else if old != nil && old.Up {
			names.RemoveHost(old.ID(), id)
		}
	}
	for old, now := range desired.Diff(have.Local, b.want.Local) {
		if now != nil {
			names.SetHost(now.Host)
		} else {
			names.RemoveHost(old.Sandbox, id)
		}
	}
	b.records = b.want
}

// noNetwork is the state before a network is created and after it is removed.
var noNetwork = &desired.Network{}
