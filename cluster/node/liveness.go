package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/gossip"
	"github.com/dhow-project/dhow/stack"
)

// liveness is what this machine knows of other nodes' lives, by sessions and gossip.
type liveness struct{ ms *membership }

// Look is what is known now, by node.
func (l liveness) Look() func(node string) cluster.Sighting {
	sessions, g := l.ms.dispatchServer().Sessions(), l.ms.currentGossip()
	return func(node string) cluster.Sighting {
		c := sessions[node]
		s := cluster.Sighting{Heard: c.Heard, LeaseEnds: c.LeaseEnds}
		if g == nil {
			return s
		}
		if m, ok := g.Member(node); ok {
			s.Gossip = cluster.RumourDead
			if m.Alive {
				s.Gossip = cluster.RumourAlive
			}
		}
		return s
	}
}

// Terms are those of the sessions now.
func (l liveness) Terms() (lease, heartbeat time.Duration) {
	t := l.ms.dispatchServer().Terms()
	return t.Lease, t.Beat
}

func (l liveness) Changed() <-chan struct{} {
	if g := l.ms.currentGossip(); g != nil {
		return g.Changed()
	}
	l.ms.mu.Lock()
	defer l.ms.mu.Unlock()
	return l.ms.changed
}

// Recall ends a node's session, so that it calls again.
func (l liveness) Recall(node string) { l.ms.dispatchServer().Recall(node) }

// runGossip gossips as soon as the keys are known, for as long as this machine
// is a member. When its address changes, it begins anew under the new one.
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

// gossipOnce gossips until ctx ends or others reach this machine elsewhere.
func (ms *membership) gossipOnce(ctx context.Context, keys [][]byte) error {
	m := ms.record()
	advertised := ms.advertised(m)
	g, err := gossip.Open(gossip.Config{
		Node: ms.node, Bind: m.gossipBindAddr(), Advertise: m.gossipAdvertiseAddr(advertised), Keys: keys,
		Meta: gossip.Meta{Addr: advertised, Hostname: ms.n.cfg.Facts.Hostname, Role: m.Role},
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
		for sleep(inner, addrPollInterval) && ms.advertised(ms.record()) == advertised {
		}
	})
	watch.Go(func() { ms.watchLeader(inner, g) })
	err = g.Run(inner)
	cancel()
	watch.Wait()
	if ctx.Err() != nil {
		return ctx.Err() // close, after run, closes it
	}
	ms.log.Info("this machine has another address", "before", advertised, "now", ms.advertised(ms.record()))
	ms.mu.Lock()
	ms.gossip = nil
	ms.mu.Unlock()
	ms.notify()
	return errors.Join(err, g.Close())
}

// addrPollInterval is between two looks at this machine's addresses.
const addrPollInterval = 5 * time.Second

// watchLeader looks for another leader when the one that this node has a session
// with dies, as the others say. A machine that vanishes ends no session itself.
func (ms *membership) watchLeader(ctx context.Context, g *gossip.Gossip) {
	var lastFailure time.Time // when the last one died: each death counts once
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

// gossipKeys waits for the keys: from the state on a manager, from the first view elsewhere.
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

// gossipAddrs are the addresses of all others' gossip.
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

// saveManagers keeps where the managers are, for the next start.
func (ms *membership) saveManagers(v dispatch.View) error {
	if g := ms.currentGossip(); g != nil {
		g.Know(ms.gossipAddrs())
	}
	return ms.updateRecord(func(m *memberRecord) {
		m.Managers = nil
		for _, n := range v.Nodes {
			if n.Role == stack.RoleManager {
				m.Managers = append(m.Managers, managerAddr{ID: n.ID, Addr: n.Addr, Gossip: n.Gossip})
			}
		}
	})
}
