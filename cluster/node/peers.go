package node

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/discovery"
	"github.com/dhow-project/dhow/stack"
)

// Addr returns the most likely address of a node's cluster port.
func (ms *membership) Addr(node string) (string, error) {
	addrs := ms.candidates(node)
	if len(addrs) == 0 {
		return "", fmt.Errorf("the address of node %s is not known", node)
	}
	return addrs[0], nil
}

// Others returns the addresses to try if a node does not answer at Addr.
func (ms *membership) Others(node string) []string {
	addrs := ms.candidates(node)
	return addrs[min(len(addrs), 1):]
}

// candidates returns all addresses that a node may have. The one that the leader has
// accepted comes first, so that neither a clone nor wrong gossip can displace it.
func (ms *membership) candidates(node string) []string {
	addrs := []string{ms.listedAddr(node)}
	if m := ms.record(); m != nil {
		for _, c := range m.Managers {
			if c.ID == node {
				addrs = append(addrs, c.Addr)
			}
		}
	}
	if g := ms.currentGossip(); g != nil {
		if m, ok := g.Member(node); ok {
			addrs = append(addrs, m.Meta.Addr)
		}
	}
	book := &ms.locator.book
	return distinct(slices.Concat(addrs, book.Addrs(node, discovery.Direct), book.Addrs(node, discovery.Relayed)))
}

// listedAddr returns another node's address in the node list, or "". Each dial calls
// it, so it must not copy the list.
func (ms *membership) listedAddr(node string) string {
	if node == ms.node {
		return ""
	}
	if m := ms.upToDateManager(); m != nil {
		return m.AddrOf(node)
	}
	if c := ms.dispatchClient(); c != nil {
		n, _ := c.View().Node(node)
		return n.Addr
	}
	return ""
}

// listedManagers returns the IDs of the managers in the node list.
func (ms *membership) listedManagers() []string {
	if m := ms.upToDateManager(); m != nil {
		return m.ManagerIDs()
	}
	if c := ms.dispatchClient(); c != nil {
		return c.View().Managers()
	}
	return nil
}

// distinct drops empty and repeated strings from a short list, and keeps the order.
func distinct(list []string) []string {
	var out []string
	for _, s := range list {
		if s != "" && !slices.Contains(out, s) {
			out = append(out, s)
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
	for _, id := range ms.listedManagers() {
		if id != ms.node {
			ids[id] = true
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
		if at, err := m.resolve(m.Advertise); err == nil && (!m.Own || isLocalAddr(hostOf(at))) {
			return at
		}
	}
	if at, err := m.resolve(m.Listen); err == nil && !isWildcard(at) && isLocalAddr(hostOf(at)) {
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
