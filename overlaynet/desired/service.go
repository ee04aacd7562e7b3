package desired

import (
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/stack"
)

// ServiceNames holds the DNS records of a service in one network. Its names
// resolve to Addrs, and with the prefix "tasks." to the addresses of its hosts.
type ServiceNames struct {
	Network string       // ID
	Service string       // "shop/web"
	Addrs   []netip.Addr // virtual; none: the names resolve to the hosts (dnsrr)
	Names   []string
	Single  bool // its only host resolves the names to its own address
}

// Service is a service in one network, with the tasks that the directory lists.
type Service struct {
	record *stack.ServiceAddress
	tasks  []*Endpoint
}

// Name returns the qualified name: "shop/web".
func (s *Service) Name() string { return s.record.Service }

// Sticky reports whether a client's connections go to one task. s may be nil.
func (s *Service) Sticky() bool { return s != nil && s.record.Sticky }

// Addrs returns the virtual addresses. s may be nil.
func (s *Service) Addrs() []netip.Addr {
	if s == nil {
		return nil
	}
	return parseAddrs(s.record.IPv4, s.record.IPv6)
}

func (s *Service) virtual() bool { return s != nil && (s.record.IPv4 != "" || s.record.IPv6 != "") }

// Names returns the service's DNS records in the network with this ID.
func (s *Service) Names(network string) ServiceNames {
	return ServiceNames{Network: network, Service: s.Name(), Addrs: s.Addrs(), Names: s.record.Names, Single: s.record.Single}
}

// Pool returns the backends of one of the virtual addresses. An address with an
// empty pool refuses connections at once. local are all local endpoints of the network.
func (s *Service) Pool(virtual netip.Addr, local []*Local) Pool {
	all := make([]candidate, 0, len(s.tasks))
	for _, l := range local {
		if l.Service != s.Name() {
			continue
		}
		if a, ok := ofFamily(l.Addrs, virtual.Is6()); ok {
			all = append(all, candidate{Backend{Addr: a}, l.Ready})
		}
	}
	for _, e := range s.tasks {
		if a, ok := ofFamily(e.Addrs, virtual.Is6()); ok && e.Up {
			all = append(all, candidate{Backend{Addr: a}, e.Ready})
		}
	}
	return Pool{Backends: choose(all, false), Sticky: s.Sticky()}
}

// SameNames reports whether two services have the same DNS records.
func (s *Service) SameNames(o *Service) bool {
	a, b := s.record, o.record
	return a == b || a.Service == b.Service && a.IPv4 == b.IPv4 && a.IPv6 == b.IPv6 && a.Single == b.Single && slices.Equal(a.Names, b.Names)
}

func (s *Service) key() string { return s.Name() }

func (s *Service) equal(o *Service) bool {
	return s.SameNames(o) && s.Sticky() == o.Sticky() && equalItems(s.tasks, o.tasks)
}

// Publication is a service whose ports every node publishes, with its tasks.
type Publication struct {
	*stack.Published
	tasks []*Endpoint
}

// Networks returns the names of the networks in which the ports reach the tasks.
// There are several while an update moves the service to another network.
func (p *Publication) Networks() (names []string) {
	for _, e := range p.tasks {
		if !slices.Contains(names, e.record.Network) {
			names = append(names, e.record.Network)
		}
	}
	return names
}

func (p *Publication) key() string { return p.Service }

func (p *Publication) equal(o *Publication) bool {
	return p.Service == o.Service && p.Sticky == o.Sticky && p.Local == o.Local && slices.Equal(p.Ports, o.Ports) && equalItems(p.tasks, o.tasks)
}
