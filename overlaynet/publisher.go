package overlaynet

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/overlaynet/hostport"
	"github.com/dhow-project/dhow/stack"
)

// publisher reserves the ports that services publish on every node. A port
// without a host address gets the host_binding_ipv4 of its tasks' network. The
// Source may know a task and not its network, and that must never open a port on
// more addresses than the network allows. registry.mu guards a publisher.
type publisher struct {
	source   Source
	ports    *hostport.Table
	bindings map[string]hostBindings         // by service; the last known ones
	waiting  map[string]*desired.Publication // by service; the Source lacks one of its networks
}

func newPublisher(source Source, ports *hostport.Table) *publisher {
	return &publisher{source, ports, map[string]hostBindings{}, map[string]*desired.Publication{}}
}

// set reserves the ports of a service. nil releases them.
func (p *publisher) set(service string, pub *desired.Publication) {
	delete(p.waiting, service)
	if pub == nil {
		delete(p.bindings, service)
		p.ports.Publish(service, nil, netip.Addr{})
		return
	}
	ports, networks, known := pub.Ports, pub.Networks(), hostBindings{}
	for _, name := range networks {
		if def, ok := p.source.Network(name); ok {
			known[name] = desired.HostBinding(def)
			continue
		}
		p.waiting[service] = pub
		if last, ok := p.bindings[service][name]; ok {
			known[name] = last
		}
	}
	if len(known) > 0 { // a service without tasks keeps its binding
		p.bindings[service] = known
	}
	if len(known) < len(networks) {
		ports = slices.DeleteFunc(slices.Clone(ports), func(port stack.Port) bool { return port.HostIP == "" })
	}
	p.ports.Publish(service, ports, p.bindings[service].narrowest())
}

// retry looks up the missing networks again. They arrive without a new directory.
func (p *publisher) retry() {
	for service, pub := range maps.Clone(p.waiting) {
		p.set(service, pub)
	}
}

// hostBindings maps the names of networks to their host addresses. An invalid
// address stands for all addresses of both families.
type hostBindings map[string]netip.Addr

// narrowest returns the binding that the fewest clients can reach.
func (b hostBindings) narrowest() (best netip.Addr) {
	for _, a := range b {
		if cmp.Or(cmp.Compare(exposure(a), exposure(best)), a.Compare(best)) < 0 {
			best = a
		}
	}
	return best
}

func exposure(a netip.Addr) int {
	switch {
	case !a.IsValid():
		return 3
	case a.IsUnspecified():
		return 2
	case !a.IsLoopback():
		return 1
	}
	return 0
}
