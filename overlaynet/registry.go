package overlaynet

import (
	"maps"
	"slices"
	"sync"

	"github.com/dhow-project/dhow/overlaynet/datapath"
	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/overlaynet/hostport"
)

// registry holds the inputs of the desired state, and which parts of that state
// are dirty. It never waits for the data path or for the managers.
type registry struct {
	opt  Options
	mark string
	wake trigger // asks for a round, after a change that its caller does not apply

	mu        sync.Mutex          // guards the fields below
	sandboxes map[string]*sandbox // by ID
	networks  map[string]*network // by ID
	ports     *hostport.Table
	publisher *publisher
	node      *desired.Node // from the last fabric that was known
	ingress   *desired.View // of the last ingress directory that was known
	off       bool          // Set has removed everything; the next sandbox brings the mesh back
	released  chan struct{} // closed and replaced when an address is freed
	dirty     dirty
}

// dirty names the states whose inputs have changed.
type dirty struct {
	networks  map[*network]bool
	ports     map[string]bool // by hostport.Owner.Group
	sandboxes map[string]bool // by ID; the MTU of one of their networks has changed
	ingress   bool
}

func newRegistry(o Options) *registry {
	r := &registry{
		opt: o, mark: Mark(o.RunDir), wake: newTrigger(),
		sandboxes: map[string]*sandbox{},
		networks:  map[string]*network{},
		released:  make(chan struct{}),
		dirty:     dirty{networks: map[*network]bool{}, ports: map[string]bool{}, sandboxes: map[string]bool{}},
	}
	r.ports = hostport.NewTable(o.Ports, o.Log, func(group string) { r.dirty.ports[group] = true })
	r.publisher = newPublisher(o.Source, r.ports)
	r.node = desired.NewNode(r.mark, Fabric{})
	r.ingress = desired.Resolve(r.node, nil, nil)
	return r
}

// update changes a sandbox and marks its networks and ports as dirty.
func (r *registry) update(s *sandbox, change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	publishes := r.ports.Holds(s.ID)
	for i, e := range s.endpoints {
		var local *desired.Local
		if s.phase == up {
			local = &desired.Local{Host: s.host(i), Publishes: publishes}
		}
		e.net.setLocal(s.ID, local)
		r.dirty.networks[e.net] = true
	}
	if publishes {
		s.routed = s.routes().addrs()
		r.dirty.ports[s.owner().Group()] = true
	}
}

// changes computes the states that are dirty and marks them as clean.
func (r *registry) changes() datapath.Update {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := datapath.Update{Ports: map[string]desired.Ports{}}
	for n := range r.dirty.networks {
		if n.bridge.active() {
			u.Networks = append(u.Networks, n.desired())
		}
	}
	for group := range r.dirty.ports {
		reserved := r.ports.Reserved(group)
		u.Ports[group] = desired.ForPorts(r.ingress, group, reserved, r.targetsLocked(reserved))
		r.ports.Forward(group, u.Ports[group])
	}
	if r.dirty.ingress {
		u.Ingress = desired.ForIngress(r.ingress)
	}
	clear(r.dirty.networks)
	clear(r.dirty.ports)
	r.dirty.ingress = false
	return u
}

// targetsLocked returns the sandboxes behind these ports.
func (r *registry) targetsLocked(ports []desired.HostPort) map[string]desired.Target {
	out := map[string]desired.Target{}
	for _, p := range ports {
		for id := range p.Sandboxes {
			s := r.sandboxes[id]
			sticky := slices.ContainsFunc(s.endpoints, func(e *endpoint) bool { return e.net.input.View.Service(s.PortGroup).Sticky() })
			out[id] = desired.Target{Addrs: s.routed, Ready: s.ready, Sticky: sticky}
		}
	}
	return out
}

// takeDirtySandboxes returns the IDs of the dirty sandboxes and marks them as clean.
func (r *registry) takeDirtySandboxes() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer clear(r.dirty.sandboxes)
	return slices.Sorted(maps.Keys(r.dirty.sandboxes))
}

// withPorts calls f with the table of host ports.
func (r *registry) withPorts(f func(*hostport.Table)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.ports)
}
