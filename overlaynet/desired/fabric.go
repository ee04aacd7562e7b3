package desired

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/stack"
)

// Fabric describes the nodes of the cluster and the underlay between them. The
// zero Fabric means "not known yet", and existing tunnels are left alone. A
// standalone node is Known and has no peers.
type Fabric struct {
	Known bool
	Node  string          // ID of this node
	Port  uint16          // UDP port of VXLAN; 0: the standard port
	MTU   int             // largest container packet that fits every node's link, in bytes; 0: not known
	Peers map[string]Peer // by node ID, including this node
	Mesh  *stack.Network  // the ingress network; nil: there is none
}

// Peer is a node as other nodes reach it.
type Peer struct {
	Addr    netip.Addr     // in the underlay
	Addrs   []netip.Addr   // its other addresses, of either family; its requests may come from any of them
	Number  uint16         // small and unique in the cluster; 0: not assigned yet
	Down    bool           // according to the managers
	Control netip.AddrPort // where its daemon listens for other nodes; invalid: not known
}

// Tunnel is a VXLAN device.
type Tunnel struct {
	Device string // interface name
	VNI    uint32
	Port   uint16     // UDP
	Local  netip.Addr // in the underlay; it determines the tunnel's address family
}

const (
	standardPort = 4789 // of VXLAN, RFC 7348

	// minMTU6 is the smallest MTU that IPv6 allows (RFC 8200, section 5). The
	// kernel removes the IPv6 addresses of a link with a smaller one.
	minMTU6 = 1280
)

// underlay returns this node's underlay address, which may be invalid.
func (f *Fabric) underlay() netip.Addr { return f.Peers[f.Node].Addr }

// reachable returns the peer if it is another node that a tunnel can reach.
func (f *Fabric) reachable(id string) (Peer, bool) {
	p, local := f.Peers[id], f.underlay()
	return p, id != f.Node && local.IsValid() && p.Addr.IsValid() && p.Addr.Is4() == local.Is4()
}

func (f *Fabric) port() uint16 { return cmp.Or(f.Port, standardPort) }

func (f *Fabric) tunnel(device string, vni int) *Tunnel {
	return &Tunnel{Device: device, VNI: uint32(vni), Port: f.port(), Local: f.underlay()}
}

// tunnelMTU returns the MTU inside a tunnel, or 0 if it is not known. An IPv4
// underlay fragments oversized packets, so a tunnel that carries IPv6 can keep
// minMTU6. An IPv6 underlay would drop them.
func (f *Fabric) tunnelMTU(carries6 bool) int {
	if f.MTU != 0 && carries6 && f.underlay().Is4() {
		return max(f.MTU, minMTU6)
	}
	return f.MTU
}

// Problems explains which nodes cannot be reached.
func (f *Fabric) Problems() (out []string) {
	if len(f.Peers) < 2 {
		return nil
	}
	local := f.underlay()
	if !local.IsValid() {
		return []string{"this node has no address for traffic between containers: start its daemon with --data-path-addr"}
	}
	if local.Is6() && f.MTU > 0 && f.MTU < minMTU6 {
		out = append(out, fmt.Sprintf("the smallest link between the nodes leaves packets of %d bytes to containers: IPv6, which needs %d, does not work in networks over nodes; raise that link's MTU, or use IPv4 between the nodes (--data-path-addr)", f.MTU, minMTU6))
	}
	for _, id := range slices.Sorted(maps.Keys(f.Peers)) {
		switch p := f.Peers[id]; {
		case !p.Addr.IsValid():
			out = append(out, fmt.Sprintf("node %s has no address for traffic between containers: start its daemon with --data-path-addr", id))
		case p.Addr.Is4() != local.Is4():
			out = append(out, fmt.Sprintf("node %s has %s for traffic between containers, and this one %s: both must be IPv4, or both IPv6", id, p.Addr, local))
		}
	}
	return out
}
