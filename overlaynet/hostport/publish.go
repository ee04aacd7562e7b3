package hostport

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"syscall"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Publish sets the ports that a service publishes on every node; see Parse for
// binding. Local sandboxes keep their claims on ports that the service gives up.
func (t *Table) Publish(service string, ports []stack.Port, binding netip.Addr) {
	have, want := t.services[service], ingressPorts(ports, binding)
	if maps.Equal(have, want) {
		return
	}
	t.services[service] = want
	for f := range have {
		if want[f] == 0 {
			t.withdraw(service, f)
		}
	}
	for f := range want {
		t.offer(service, f)
	}
	if len(want) == 0 {
		delete(t.services, service)
	}
}

// ingressPorts maps the host ports of a service to its container ports.
func ingressPorts(ports []stack.Port, binding netip.Addr) map[desired.Frontend]uint16 {
	out := map[desired.Frontend]uint16{}
	for _, p := range ports {
		r, err := parsePort(p, binding) // the managers refuse invalid ports
		if err != nil || r.first == 0 || r.hostMode {
			continue
		}
		for _, f := range r.frontends(r.first) {
			out[f] = r.target
		}
	}
	return out
}

// Inherit names the ports that containers had under the previous daemon. Until
// the next call, Publish keeps these even if it cannot bind them.
func (t *Table) Inherit(bindings []runtime.PortBinding) {
	t.inherited = map[number]bool{}
	for _, b := range bindings {
		t.inherited[number{b.Protocol, b.HostPort}] = true
	}
}

// Retry tries again to reserve the blocked ports of services.
func (t *Table) Retry() {
	for f, b := range t.blocked {
		t.offer(b.service, f)
	}
}

// Problems explains which ports of services are not published on this node.
func (t *Table) Problems() (out []string) {
	for f, b := range t.blocked {
		if !errors.Is(b.err, syscall.EADDRNOTAVAIL) { // that address belongs to another node
			out = append(out, fmt.Sprintf("port %s of service %s is not published on this node: %v", f, b.service, b.err))
		}
	}
	return out
}

// offer reserves a port for a service, or records why that is not possible.
func (t *Table) offer(service string, f desired.Frontend) {
	p := t.byGroup[service][f]
	if p == nil || !p.shared {
		var err error
		if p, err = t.open(f, service, true, t.inherited[numberOf(f)]); err != nil {
			t.blocked[f] = blocked{service, err}
			return
		}
		t.adoptClaims(p)
	}
	t.unblock(service, f)
	p.Ingress = t.services[service][f]
	t.changed(service)
}

// adoptClaims adds the sandboxes that claimed the port while it was blocked.
func (t *Table) adoptClaims(p *port) {
	for _, h := range t.holders {
		if h.Service != p.group {
			continue
		}
		for _, c := range h.claims {
			if c.port == p.Port && slices.Contains(c.frontends(c.port), p.Frontend) {
				p.Sandboxes[h.ID] = c.target
			}
		}
	}
}

func (t *Table) withdraw(service string, f desired.Frontend) {
	t.unblock(service, f)
	if p := t.byGroup[service][f]; p != nil {
		p.Ingress = 0
		t.lostUser(p)
	}
}

func (t *Table) unblock(service string, f desired.Frontend) {
	if t.blocked[f].service == service {
		delete(t.blocked, f)
	}
}

// lostUser closes a port that has no user left, and offers it to a service that waits for it.
func (t *Table) lostUser(p *port) {
	t.changed(p.group)
	if len(p.Sandboxes) > 0 || p.Ingress != 0 {
		return
	}
	t.close(p)
	for f, b := range t.blocked {
		if numberOf(f) == numberOf(p.Frontend) {
			t.offer(b.service, f)
		}
	}
}
