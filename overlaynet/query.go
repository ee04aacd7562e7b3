package overlaynet

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/overlaynet/datapath"
	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/runtime"
)

// sandbox returns a sandbox in any phase, or nil.
func (r *registry) sandbox(id string) *sandbox {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sandboxes[id]
}

// sandboxIn returns a sandbox if it is in this phase, or nil.
func (r *registry) sandboxIn(p phase, id string) *sandbox {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.sandboxes[id]; s != nil && s.phase == p {
		return s
	}
	return nil
}

// selectSandboxes returns the sorted IDs of the sandboxes that match.
func (r *registry) selectSandboxes(match func(*sandbox) bool) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, s := range r.sandboxes {
		if match(s) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// selectNetworks returns the networks that match, sorted by ID.
func (r *registry) selectNetworks(match func(*network) bool) (out []*network) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.networks {
		if match(n) {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b *network) int { return strings.Compare(a.ID, b.ID) })
	return out
}

func (r *registry) fabric() *Fabric {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &r.node.Fabric
}

func (r *registry) segment(n *network) desired.Segment {
	r.mu.Lock()
	defer r.mu.Unlock()
	return n.input.Segment()
}

// plugs returns the links of a sandbox, in the order of its endpoints. The
// caller holds the sandbox's lock.
func (r *registry) plugs(s *sandbox) (out []desired.Plug) {
	routes := s.routes()
	for _, e := range s.endpoints {
		p := e.plug
		p.Segment = r.segment(e.net)
		if e == routes.v4 {
			p.Gateway4 = e.gateway(false)
		}
		if e == routes.v6 {
			p.Gateway6 = e.gateway(true)
		}
		out = append(out, p)
	}
	return out
}

// connected describes a sandbox. It returns nil if there is none or it is leaving.
func (r *registry) connected(id string) *Connected {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sandboxes[id]
	if s == nil || s.phase == leaving {
		return nil
	}
	c := &Connected{NetNS: s.netns, Ports: r.ports.Bindings(id), Nameservers: s.nameservers()}
	for _, e := range s.endpoints {
		c.Endpoints = append(c.Endpoints, s.describe(e))
	}
	return c
}

func (r *registry) endpoints(nameOrID string) map[string]runtime.Endpoint {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[string]runtime.Endpoint{}
	for id, s := range r.sandboxes {
		if e := s.endpoint(nameOrID); e != nil && s.phase != leaving {
			out[id] = s.describe(e)
		}
	}
	return out
}

// balanced returns the endpoints of a sandbox that clients may have reached
// through a service or a published port.
func (r *registry) balanced(s *sandbox) (out []*endpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range s.endpoints {
		if len(s.Ports) > 0 || s.PublishAll || e.net.input.View.Service(s.PortGroup) != nil {
			out = append(out, e)
		}
	}
	return out
}

// needsRules reports whether the node has sandboxes, published ports or peers.
func (r *registry) needsRules() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.sandboxes) > 0 || !r.ports.Empty() || len(r.node.Peers) > 1
}

// Sandboxes implements datapath.Containers.
func (r *registry) Sandboxes(network string) []string {
	return r.selectSandboxes(func(s *sandbox) bool { return network == datapath.AnyNetwork || s.endpoint(network) != nil })
}

// VisitAddrs implements datapath.Containers. It includes the tasks behind
// published ports, which stay reachable after this node has left their network.
func (r *registry) VisitAddrs(visit func(netip.Addr)) {
	r.mu.Lock()
	views := []*desired.View{r.ingress}
	for _, n := range r.networks {
		views = append(views, n.input.View)
	}
	for _, s := range r.sandboxes {
		for _, e := range s.endpoints {
			for _, p := range e.prefixes {
				visit(p.Addr())
			}
		}
	}
	r.mu.Unlock() // views never change
	for _, v := range views {
		for _, e := range v.Remote {
			if !e.Up {
				continue
			}
			for _, a := range e.Addrs {
				visit(a)
			}
		}
	}
}
