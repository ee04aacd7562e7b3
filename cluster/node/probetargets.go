package node

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/probe"
	"github.com/dhow-project/dhow/stack"
)

const (
	// DefaultDataPathPort is the IANA port for VXLAN.
	DefaultDataPathPort = 4789

	// probeReach is the number of neighbours on each side of a node.
	probeReach = 2
	// maxFallbackNodes is the largest cluster in which all nodes may probe one manager.
	maxFallbackNodes = 100
)

// probeTargets picks a node's neighbours on the ring of live nodes, which is ordered by
// ID. The relation is symmetric, so it bounds the probes that a node answers too. If all
// workers block their cluster port, no neighbour may respond; a manager is the fallback.
func probeTargets(v dispatch.View, self string) (t probe.Targets) {
	at := slices.IndexFunc(v.Nodes, func(n dispatch.Node) bool { return n.ID == self })
	if at < 0 {
		return t
	}
	taken := map[string]bool{self: true}
	walk := func(step, want int, role stack.Role) (found []probe.Node) {
		for i := 1; i < len(v.Nodes) && len(found) < want; i++ {
			n := v.Nodes[(len(v.Nodes)+at+i*step)%len(v.Nodes)]
			if !n.Down && !taken[n.ID] && (role == "" || n.Role == role) {
				taken[n.ID] = true
				found = append(found, probeNode(v, n))
			}
		}
		return found
	}
	t.Self = probeNode(v, v.Nodes[at])
	t.Neighbours = append(walk(1, probeReach, ""), walk(-1, probeReach, "")...)
	if len(v.Nodes) <= maxFallbackNodes {
		t.Fallback = walk(1, 1, stack.RoleManager)
	}
	for i := range v.Nodes {
		if mtu := v.Nodes[i].MTU; mtu > 0 {
			t.MTU = min(cmp.Or(t.MTU, mtu), mtu)
		}
	}
	return t
}

func probeNode(v dispatch.View, n dispatch.Node) probe.Node {
	out := probe.Node{ID: n.ID, Name: cmp.Or(n.Hostname, n.ID), Addr: n.Addr, Gossip: n.Gossip}
	if a, err := netip.ParseAddr(n.DataAddr); err == nil {
		out.Tunnel = netip.AddrPortFrom(a, uint16(cmp.Or(v.Port, DefaultDataPathPort)))
	}
	return out
}
