package probe

import (
	"fmt"
	"net"
	"slices"
	"strings"
)

// ports describes the port of each check, and what happens while it is blocked.
var ports = map[Check]struct{ protocol, name, effect string }{
	Tunnel:      {"udp", "VXLAN", "requests between containers and to published ports time out"},
	GossipUDP:   {"udp", "gossip", "failed nodes may be noticed late"},
	GossipTCP:   {"tcp", "gossip", "failed nodes may be noticed late"},
	ClusterPort: {"tcp", "cluster", "logs, exec, image copies and replication between these nodes fail"},
}

// explainBlock words a blocked port as "label: explanation and remedy".
func explainBlock(f fault, self Node, peers []Node) string {
	about, receiver := ports[f.check], self
	if f.outbound {
		receiver = peers[0]
	}
	host, number, _ := net.SplitHostPort(receiver.addr(f.check)) // probes went there, so it is valid
	port := number + "/" + about.protocol
	if f.outbound {
		return fmt.Sprintf("%s blocked outbound: this node does not reach the %s port of %s, so %s; allow %s from this node in its firewall and in any on the way, and check its routes",
			port, about.name, names(peers), about.effect, port)
	}
	return fmt.Sprintf("%s blocked: nothing from %s reaches the %s port of this node at %s, so %s; allow %s from all nodes in this node's firewall and in any on the way",
		port, names(peers), about.name, host, about.effect, port)
}

// explainMTU words a path whose MTU is below the one that the nodes assume.
func explainMTU(measured int, t Targets, peers []Node) string {
	return fmt.Sprintf("path MTU %d: VXLAN packets (%d/udp) of %d bytes do not pass whole between this node and %s, so large transfers stall or slow down; "+
		"raise the MTU on the way, or run `ip link set DEVICE mtu %d` for the interface that has %s, and all networks follow",
		measured, t.Self.Tunnel.Port(), t.MTU, names(peers), measured, t.Self.Tunnel.Addr())
}

func names(nodes []Node) string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.Name)
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}
