package address

import (
	"cmp"
	"fmt"

	"github.com/dhow-project/dhow/stack"
)

// The range of dynamic host ports, as in Swarm and Kubernetes. It lies below the
// kernel's ephemeral ports.
const (
	FirstPort = 30000
	LastPort  = 32767
)

// port is a host port, across all nodes.
type port struct {
	number uint16
	proto  string
}

func portOf(number uint16, p stack.Port) port { return port{number, cmp.Or(p.Protocol, "tcp")} }

// claim replaces a service's host ports with the static ones in spec, of any mode, and
// the dynamic ones in chosen.
func (al *Allocator) claim(service string, spec *stack.Service, chosen []uint16) {
	for _, p := range al.claimed[service] {
		delete(al.ports[p], service)
		if len(al.ports[p]) == 0 {
			delete(al.ports, p)
		}
	}
	delete(al.claimed, service)
	if spec == nil || !spec.Container.OwnNetworks() {
		return
	}
	var list []port
	for _, p := range spec.Container.Ports {
		if !p.Dynamic() {
			list = append(list, portOf(p.HostPort, p))
		}
	}
	i := 0
	for _, p := range spec.IngressPorts() {
		if p.Dynamic() && i < len(chosen) {
			list = append(list, portOf(chosen[i], p))
			i++
		}
	}
	for _, p := range list {
		if al.ports[p] == nil {
			al.ports[p] = map[string]bool{}
		}
		al.ports[p][service] = true
	}
	if len(list) > 0 {
		al.claimed[service] = list
	}
}

// AllocatePorts returns a host port for each ingress port that specifies a range or no
// host port, in order. It keeps the ports in has that are still valid.
func (al *Allocator) AllocatePorts(service string, spec *stack.Service, has []uint16) ([]uint16, error) {
	var out []uint16
	mine := map[port]bool{}
	for _, p := range spec.IngressPorts() {
		if !p.Dynamic() {
			continue
		}
		first, last := p.HostPort, p.HostPortEnd
		if first == 0 {
			first, last = FirstPort, LastPort
		}
		free := func(n uint16) bool {
			k := portOf(n, p)
			others := al.ports[k]
			return n >= first && n <= last && !mine[k] && (len(others) == 0 || len(others) == 1 && others[service] && !named(spec, k))
		}
		var got uint16
		if i := len(out); i < len(has) && free(has[i]) {
			got = has[i]
		}
		for n := int(first); got == 0 && n <= int(last); n++ {
			if free(uint16(n)) { //nolint:gosec // between two ports
				got = uint16(n) //nolint:gosec // likewise
			}
		}
		if got == 0 {
			return nil, fmt.Errorf("container port %d: host ports %d to %d/%s %w: all are published by services: publish fewer, or name a port or a wider range (ports: \"20000-20999:%d\")",
				p.ContainerPort, first, last, portOf(0, p).proto, ErrExhausted, p.ContainerPort)
		}
		mine[portOf(got, p)] = true
		out = append(out, got)
	}
	al.claim(service, spec, out)
	return out, nil
}

// named reports whether spec requests k as a static port.
func named(spec *stack.Service, k port) bool {
	for _, p := range spec.Container.Ports {
		if !p.Dynamic() && portOf(p.HostPort, p) == k {
			return true
		}
	}
	return false
}
