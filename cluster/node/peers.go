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

// Addr is where a node listens: as it gossips itself, as the state has it, or
// where it was when this node last heard of it.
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

// Others are further addresses of a node: what one node gossips must not keep
// the others from meeting where the state says that they are.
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

// peers are all other nodes, as far as this one knows.
func (ms *membership) peers() []cluster.Peer {
	if m := ms.currentManager(); m != nil && m.Known() {
		return m.Peers()
	}
	c := ms.dispatchClient()
	if c == nil {
		return nil
	}
	var out []cluster.Peer
	for _, n := range c.View().Nodes {
		if n.ID != ms.node {
			out = append(out, cluster.Peer{ID: n.ID, Hostname: n.Hostname, Addr: n.Addr, Gossip: n.Gossip, Role: n.Role, Down: n.Down})
		}
	}
	return out
}

// observedPeers are the peers for those who ask them something on a person's behalf.
// While nobody leads, or this node is cut off from who does, nobody tells it who
// is down: then it goes by the gossip that reaches it, so that on the smaller
// side of a partition no command waits for the nodes of the other.
func (ms *membership) observedPeers() []cluster.Peer {
	peers, g := ms.peers(), ms.currentGossip()
	if g == nil || ms.leader() != "" {
		return peers
	}
	return markDown(peers, func(node string) bool {
		m, ok := g.Member(node)
		return ok && !m.Alive
	})
}

// markDown takes peers for down that are dead.
func markDown(peers []cluster.Peer, dead func(node string) bool) []cluster.Peer {
	for i := range peers {
		peers[i].Down = peers[i].Down || dead(peers[i].ID)
	}
	return peers
}

// managers are the IDs of all managers that this node has heard of, itself among them.
func (ms *membership) managers() []string {
	ids := map[string]bool{}
	for _, p := range ms.peers() {
		if p.Role == stack.RoleManager {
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

// advertised is the address that others are told. An address that a person gave
// holds for as long as this machine has it.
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
