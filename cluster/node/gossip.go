package node

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster/gossip"
)

// runGossip starts gossip once the keys are known, and restarts it whenever the
// advertised address changes.
func (ms *membership) runGossip(ctx context.Context) error {
	keys, err := ms.gossipKeys(ctx)
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		if err := ms.gossipOnce(ctx, keys); err != nil && ctx.Err() == nil {
			ms.log.Warn("gossip", "error", err)
		}
		sleep(ctx, retryInterval)
		if keys, err = ms.gossipKeys(ctx); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// gossipOnce runs gossip until ctx ends or the advertised address changes.
func (ms *membership) gossipOnce(ctx context.Context, keys [][]byte) error {
	ms.completeRecord(keys)
	m := ms.record()
	advertised, bind := ms.advertised(m), m.gossipBindAddr()
	unchanged := func(now *memberRecord) bool {
		return ms.advertised(now) == advertised && now.gossipBindAddr() == bind && now.Name == m.Name
	}
	g, err := gossip.Open(gossip.Config{
		Node: ms.node, Bind: bind, Advertise: m.gossipAdvertiseAddr(advertised), Keys: keys,
		Meta: gossip.Meta{Addr: advertised, Name: m.Name, Hostname: ms.n.cfg.Facts.Hostname, Role: m.Role},
		Log:  ms.n.log.With("part", "gossip"),
	})
	if err != nil {
		return err
	}
	ms.mu.Lock()
	ms.gossip = g
	ms.mu.Unlock()
	ms.notify()
	ms.client.Refresh()
	g.Know(ms.gossipAddrs())
	inner, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		defer cancel()
		for sleep(inner, addrPollInterval) && unchanged(ms.record()) {
		}
	})
	watch.Go(func() { ms.watchLeader(inner, g) })
	_ = g.Run(inner) // it returns only the error of its context
	cancel()
	watch.Wait()
	if ctx.Err() != nil {
		return ctx.Err() // membership.close closes g
	}
	if old := hostOf(advertised); !isLocalAddr(old) {
		ms.port.DropLocal(net.ParseIP(old))
	}
	ms.log.Info("this machine has another address", "before", advertised, "now", ms.advertised(ms.record()))
	ms.mu.Lock()
	ms.gossip = nil
	ms.mu.Unlock()
	ms.notify()
	return g.Close()
}

// completeRecord stores what this node needs after its addresses have changed. Doing
// so at each start of gossip covers the records of older releases too.
func (ms *membership) completeRecord(keys [][]byte) {
	err := ms.updateRecord(func(m *memberRecord) {
		m.setDiscoveryKey(keys)
		m.Interfaces = interfacesOf(m)
	})
	if err != nil {
		ms.log.Warn("prepare for a change of address", "error", err)
	}
}

// addrPollInterval is how often the host's addresses are checked for changes.
const addrPollInterval = 5 * time.Second

// watchLeader makes the dispatch client look for a new leader when gossip declares
// the current one dead. A machine that vanishes does not close its sessions.
func (ms *membership) watchLeader(ctx context.Context, g *gossip.Gossip) {
	var lastFailure time.Time // so that each failure is handled once
	for {
		changed := g.Changed()
		leader := ms.client.Leader()
		if m, ok := g.Member(leader); ok && !m.Alive && !m.Since.Equal(lastFailure) {
			lastFailure = m.Since
			ms.client.Suspect(leader)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// gossipKeys waits for the gossip keys. A manager reads them from the state, a
// worker from its first view.
func (ms *membership) gossipKeys(ctx context.Context) ([][]byte, error) {
	for {
		seen := ms.n.Changed()
		if m := ms.currentManager(); m != nil && m.Known() {
			if keys, err := m.GossipKeys(); err != nil || len(keys) > 0 {
				return keys, err
			}
		}
		if v := ms.client.View(); len(v.Keys) > 0 {
			return v.Keys, nil
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-seen:
		}
	}
}

// gossipAddrs returns the gossip addresses of the other nodes.
func (ms *membership) gossipAddrs() []string {
	var out []string
	for _, p := range ms.peers() {
		if p.Gossip != "" {
			out = append(out, p.Gossip)
		}
	}
	if m := ms.record(); m != nil && len(out) == 0 {
		for _, c := range m.Managers {
			if c.ID != ms.node && c.Gossip != "" {
				out = append(out, c.Gossip)
			}
		}
	}
	return out
}
