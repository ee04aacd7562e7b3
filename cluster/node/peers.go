package node

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/stack"
)

// Addr returns a node's cluster address. It tries gossip, then the state, then the
// saved list of managers.
func (ms *membership) Addr(node string) (string, error) {
	if g := ms.currentGossip(); g != nil {
		if m, ok := g.Member(node); ok && m.Meta.Addr != "" {
			return m.Meta.Addr, nil
		}
	}
	for _, p := range ms.peers() {
		if p.ID == node && p.Addr != "" {
			return p.Addr, nil
		}
	}
	if m := ms.record(); m != nil {
		for _, c := range m.Managers {
			if c.ID == node {
				return c.Addr, nil
			}
		}
	}
	return "", fmt.Errorf("the address of node %s is not known", node)
}

// Others returns a node's fallback addresses, so that wrong gossip cannot keep nodes
// from reaching the address in the state.
func (ms *membership) Others(node string) (out []string) {
	first, err := ms.Addr(node)
	if err != nil {
		return nil
	}
	add := func(addr string) {
		if addr != "" && addr != first && !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}
	for _, p := range ms.peers() {
		if p.ID == node {
			add(p.Addr)
		}
	}
	if m := ms.record(); m != nil {
		for _, c := range m.Managers {
			if c.ID == node {
				add(c.Addr)
			}
		}
	}
	return out
}

// upToDateManager returns this node's manager, or nil if there is none or the view has
// the newer node list. A manager that replays the log passes through old node lists,
// which may even lack the leader.
func (ms *membership) upToDateManager() *cluster.Manager {
	m := ms.currentManager()
	if m == nil || !m.Known() {
		return nil
	}
	if c := ms.dispatchClient(); c != nil && !m.Leading() && m.Index() < c.Index() {
		return nil
	}
	return m
}

// peers returns all other known nodes.
func (ms *membership) peers() []stack.Peer {
	if m := ms.upToDateManager(); m != nil {
		return m.Peers()
	}
	c := ms.dispatchClient()
	if c == nil {
		return nil
	}
	var out []stack.Peer
	for _, n := range c.View().Nodes {
		if n.ID != ms.node {
			out = append(out, stack.Peer{ID: n.ID, Hostname: n.Hostname, Addr: n.Addr, Gossip: n.Gossip, Role: string(n.Role), Down: n.Down})
		}
	}
	return out
}

// observedPeers returns the peers for requests made on a user's behalf. Without a
// leader nobody marks nodes as down, so it then uses gossip. This keeps commands on
// the minority side of a partition from waiting for the other side.
func (ms *membership) observedPeers() []stack.Peer {
	peers, g := ms.peers(), ms.currentGossip()
	if g == nil || ms.leader() != "" {
		return peers
	}
	return markDown(peers, func(node string) bool {
		m, ok := g.Member(node)
		return ok && !m.Alive
	})
}

// markDown sets Down on the peers for which dead is true.
func markDown(peers []stack.Peer, dead func(node string) bool) []stack.Peer {
	for i := range peers {
		peers[i].Down = peers[i].Down || dead(peers[i].ID)
	}
	return peers
}

// managers returns the IDs of all known managers, including this node if it is one.
func (ms *membership) managers() []string {
	ids := map[string]bool{}
	for _, p := range ms.peers() {
		if p.IsManager() {
			ids[p.ID] = true
		}
	}
	if m := ms.record(); m != nil && len(ids) == 0 {
		for _, c := range m.Managers {
			ids[c.ID] = true
		}
	}
	if ms.currentManager() != nil {
		ids[ms.node] = true
	}
	return slices.Sorted(maps.Keys(ids))
}

// advertised returns the address that other nodes should dial. An address that the
// user gave applies as long as the host still has it.
func (ms *membership) advertised(m *memberRecord) string {
	if m.Advertise != "" {
		if at, err := resolve(m.Advertise); err == nil && (!m.Own || isLocalAddr(hostOf(at))) {
			return at
		}
	}
	if at, err := resolve(m.Listen); err == nil && !isWildcard(at) && isLocalAddr(hostOf(at)) {
		return at
	}
	for _, c := range m.Managers {
		if c.ID == ms.node {
			continue
		}
		if host, err := sourceAddr(context.Background(), c.Addr); err == nil { // an IP address: no name is looked up
			return withPort(net.JoinHostPort(host, "0"), m.Listen)
		}
	}
	if host, err := onlyAddr(ms.n.cfg.Ours); err == nil {
		return withPort(net.JoinHostPort(host, "0"), m.Listen)
	}
	return m.Advertise
}

func hostOf(hostPort string) string {
	host, _, err := net.SplitHostPort(hostPort)
	if err != nil {
		return hostPort
	}
	return host
}
