package desired

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// String prints the state, one fact per line.
func (n *Network) String() string {
	var b strings.Builder
	s := n.Segment
	fmt.Fprintf(&b, "bridge %s %v mtu %d%s%s%s\n", s.Bridge, s.Gateways, s.MTU, word(s.Internal, "internal"), word(s.Masquerade, "masquerade"), word(s.Separate, "separate"))
	if s.Keep {
		b.WriteString("tunnel not known\n")
	} else if s.Tunnel != nil {
		fmt.Fprintf(&b, "tunnel %s\n", formatTunnel(*s.Tunnel))
	}
	for _, p := range s.Virtual {
		fmt.Fprintf(&b, "virtual range %s\n", p)
	}
	for _, domain := range slices.Sorted(maps.Keys(n.Zone.Forward)) {
		fmt.Fprintf(&b, "forward %s to %v\n", domain, n.Zone.Forward[domain])
	}
	for _, l := range n.Local {
		fmt.Fprintf(&b, "local %s %v %s%s\n", l.Sandbox, l.Addrs, formatHost(l.Host), word(slices.Contains(n.Hairpin, l), "hairpin"))
	}
	for _, e := range n.Remote {
		fmt.Fprintf(&b, "remote %s %v %s via %s%s\n", e.ID(), e.Addrs, e.MAC, e.Via, word(e.Up, formatHost(e.Host(s.ID))))
	}
	for _, service := range n.Services {
		fmt.Fprintf(&b, "service %s names %v%s\n", service.Name(), service.record.Names, word(service.record.Single, "single"))
		for _, a := range service.Addrs() {
			fmt.Fprintf(&b, "  %s -> %s\n", a, formatPool(service.Pool(a, n.Local)))
		}
	}
	return b.String()
}

// String prints the state, one fact per line.
func (p Ports) String() string {
	var lines []string
	for f, port := range p.Published {
		proxy := word(len(port.Proxy) != len(port.Backends), "proxy "+formatPool(Pool{Backends: port.Proxy}))
		lines = append(lines, fmt.Sprintf("port %s -> %s%s\n", f, formatPool(port.Pool), proxy))
	}
	for f := range p.MeshTargets {
		lines = append(lines, fmt.Sprintf("mesh target %s\n", f))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// String prints the state, one fact per line.
func (in *Ingress) String() string {
	if in == nil {
		return "mesh not known\n"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "accept tunnels from %v\n", slices.SortedFunc(maps.Keys(in.Inbound.Peers), netip.Addr.Compare))
	if m := in.Mesh(); m != nil {
		fmt.Fprintf(&b, "mesh %s %v mtu %d\n", formatTunnel(m.Tunnel), m.Addrs, m.MTU)
		for _, number := range slices.Sorted(maps.Keys(m.Peers)) {
			fmt.Fprintf(&b, "  node %d %v via %s\n", number, m.Peers[number].Addrs, m.Peers[number].Via)
		}
		for _, a := range slices.SortedFunc(maps.Keys(m.Routes), netip.Addr.Compare) {
			fmt.Fprintf(&b, "  route %s to node %d\n", a, m.Routes[a])
		}
	}
	return b.String()
}

func formatTunnel(t Tunnel) string {
	return fmt.Sprintf("%s vni %d from %s", t.Device, t.VNI, netip.AddrPortFrom(t.Local, t.Port))
}

func formatHost(h Host) string {
	return fmt.Sprintf("names %v%s%s", h.Names, word(len(h.Shared) > 0, fmt.Sprint("aliases ", h.Shared)), word(h.Ready, "ready"))
}

func formatPool(p Pool) string {
	var list []string
	for _, b := range p.Backends {
		s := b.Addr.String()
		if b.Port != 0 {
			s = netip.AddrPortFrom(b.Addr, b.Port).String()
		}
		list = append(list, s+word(b.Remote, "over mesh"))
	}
	return "{" + strings.Join(list, ", ") + "}" + word(p.Sticky, "sticky")
}

// word returns w after a space if it applies.
func word(applies bool, w string) string {
	if applies {
		return " " + w
	}
	return ""
}
