package desired

import (
	"cmp"
	"net/netip"
	"slices"
)

// Frontend is the address of a published port.
type Frontend struct {
	Protocol string     // "tcp", "udp", "sctp"
	Addr     netip.Addr // 0.0.0.0, :: or one of the host's addresses
	Port     uint16
}

func (f Frontend) String() string {
	return netip.AddrPortFrom(f.Addr, f.Port).String() + "/" + f.Protocol
}

// HostPort is a port that this node has reserved.
type HostPort struct {
	Frontend
	Ingress   uint16            // container port of the service that publishes it on every node; 0: none does
	Sandboxes map[string]uint16 // ID of a local sandbox that publishes it -> container port
}

// Target is a local sandbox as its published ports see it.
type Target struct {
	Addrs  []netip.Addr // those that have its default routes; none: it is not reachable
	Ready  bool
	Sticky bool
}

// PublishedPort says where one host port leads.
type PublishedPort struct {
	Pool            // backends of the port's own address family; none: the port is not translated
	Proxy []Backend // backends of any family, for connections that the kernel cannot translate
}

// Ports is the desired state of the published ports of one service, or of one
// sandbox without a service.
type Ports struct {
	Published map[Frontend]PublishedPort
	// MeshTargets are the container ports that other nodes may send requests to.
	// They include those of sandboxes that are not ready.
	MeshTargets map[Frontend]bool
}

// ForPorts returns the state of a service's ports. ingress is the view of the
// ingress directory, and targets are the local sandboxes by ID.
func ForPorts(ingress *View, service string, reserved []HostPort, targets map[string]Target) Ports {
	out := Ports{Published: make(map[Frontend]PublishedPort, len(reserved)), MeshTargets: map[Frontend]bool{}}
	p := find(ingress.Publications, service)
	for _, port := range reserved {
		all, sticky := port.localCandidates(targets)
		preferLocal := false
		if p != nil && port.Ingress != 0 {
			for _, c := range all {
				if !port.otherFamily(c.Backend) {
					out.MeshTargets[Frontend{port.Protocol, c.Addr, c.Port}] = true
				}
			}
			sticky, preferLocal = p.Sticky, p.Local
			if ingress.Node.Mesh != nil {
				all = port.appendRemote(all, p.tasks)
			}
		}
		proxy := choose(all, preferLocal)
		direct := slices.DeleteFunc(slices.Clone(proxy), port.otherFamily)
		out.Published[port.Frontend] = PublishedPort{Pool{direct, sticky && len(direct) > 0}, proxy}
	}
	return out
}

func (p HostPort) localCandidates(targets map[string]Target) (all []candidate, sticky bool) {
	for id, port := range p.Sandboxes {
		if t := targets[id]; len(t.Addrs) > 0 {
			all = append(all, candidate{Backend{Addr: p.bestAddr(t.Addrs), Port: port}, t.Ready})
			sticky = sticky || t.Sticky
		}
	}
	return all, sticky
}

func (p HostPort) appendRemote(all []candidate, tasks []*Endpoint) []candidate {
	for _, e := range tasks {
		if e.Up && e.number != 0 {
			all = append(all, candidate{Backend{Addr: p.bestAddr(e.Addrs), Port: p.Ingress, Remote: true}, e.Ready})
		}
	}
	return all
}

// bestAddr prefers the address of the port's own family.
func (p HostPort) bestAddr(addrs []netip.Addr) netip.Addr {
	a, _ := ofFamily(addrs, p.Addr.Is6())
	return cmp.Or(a, addrs[0])
}

func (p HostPort) otherFamily(b Backend) bool { return b.Addr.Is6() != p.Addr.Is6() }
