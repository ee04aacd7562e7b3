package overlaynet

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// assigned holds the addresses that the managers gave a standalone container,
// by the name of the network.
type assigned map[string]stack.Endpoint

// busyError reports that a local sandbox still holds an address or a subnet that
// the managers have reassigned.
type busyError struct {
	error
	holder   string          // sandbox ID; "": not known
	released <-chan struct{} // closed when any address is freed
}

func (b *busyError) Unwrap() error { return b.error }

// add registers a sandbox with all its addresses and ports, or changes nothing.
func (r *registry) add(want Restored, given assigned) (*sandbox, error) {
	if want.ID == "" || want.None && len(want.Attachments) > 0 {
		return nil, fmt.Errorf("a sandbox needs an ID, and no networks when it is to have none: %w", runtime.ErrInvalid)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.off = false
	r.observeIngressLocked() // the managers may just have chosen ports for this sandbox
	s := &sandbox{Sandbox: want.Sandbox, ready: want.Ready}
	byPriority := func(a, b stack.Attachment) int { return cmp.Compare(b.Priority, a.Priority) }
	var err error
	for _, at := range slices.SortedStableFunc(slices.Values(s.Attachments), byPriority) {
		if _, err = r.joinLocked(s, at, want.Connected, given); err != nil {
			break
		}
	}
	if err == nil {
		err = r.claimPortsLocked(s, want.Connected.Ports)
	}
	if err != nil {
		r.leaveLocked(s, s.endpoints...)
		r.wake.fire()
		return nil, err
	}
	r.sandboxes[s.ID] = s
	return s, nil
}

// retire withdraws the names and ports of a sandbox. It keeps its addresses.
func (r *registry) retire(s *sandbox) {
	r.update(s, func() {
		s.phase = leaving
		r.ports.Release(s.ID)
	})
}

// remove forgets a retired sandbox and frees its addresses.
func (r *registry) remove(s *sandbox) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.sandboxes, s.ID)
	r.releaseLocked(s, s.endpoints...)
}

// addEndpoint reserves addresses in one more network. The endpoint gets no
// traffic before the next update of the sandbox.
func (r *registry) addEndpoint(s *sandbox, at stack.Attachment, given assigned) (*endpoint, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, err := r.joinLocked(s, at, Connected{}, given)
	if err == nil {
		s.Attachments = append(slices.Clip(s.Attachments), at)
	}
	return e, err
}

// retireEndpoint takes an endpoint from its sandbox. It keeps its addresses.
func (r *registry) retireEndpoint(s *sandbox, e *endpoint) {
	r.update(s, func() {
		s.endpoints = slices.DeleteFunc(s.endpoints, func(x *endpoint) bool { return x == e })
		var rest []stack.Attachment
		for _, at := range s.Attachments {
			if at.Network != e.at.Network {
				rest = append(rest, at)
			}
		}
		s.Attachments = rest
		e.net.setLocal(s.ID, nil)
		r.dirty.networks[e.net] = true
	})
}

// removeEndpoint frees the addresses of a retired endpoint.
func (r *registry) removeEndpoint(s *sandbox, e *endpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.releaseLocked(s, e)
}

// activateEndpoints gives traffic to the endpoints that addEndpoint has added. A
// sandbox that had only internal networks until now gets its ports.
func (r *registry) activateEndpoints(s *sandbox) (err error) {
	r.update(s, func() {
		if !r.ports.Holds(s.ID) {
			err = r.claimPortsLocked(s, nil)
		}
	})
	return err
}

func (r *registry) claimPortsLocked(s *sandbox, had []runtime.PortBinding) error {
	requests, err := s.portRequests()
	if err != nil {
		return err
	}
	if len(requests) > 0 && s.routes() == (routes{}) {
		r.opt.Log.Warn("ports are not published: the container is in no network that reaches outside", "container", s.name())
		return nil
	}
	return r.ports.Claim(s.owner(), requests, had)
}

// joinLocked adds an endpoint to a sandbox. If had has one in the same network,
// the new one keeps its addresses and its interface name.
func (r *registry) joinLocked(s *sandbox, at stack.Attachment, had Connected, given assigned) (*endpoint, error) {
	n, err := r.networkLocked(at.Network)
	if err != nil {
		return nil, err
	}
	if s.endpoint(n.ID) != nil {
		return nil, fmt.Errorf("network %s: connected twice: %w", n.Def.Name, runtime.ErrConflict)
	}
	e, old := &endpoint{at: at, net: n}, had.endpointIn(n.Def)
	if e.prefixes, err = r.allocateLocked(e, s.name(), old, given); err != nil {
		return nil, err
	}
	ifname := cmp.Or(at.DriverOpts[optIfname], at.InterfaceName, s.freeInterface(n.InterfacePrefix))
	if old != nil {
		ifname = cmp.Or(old.Interface, ifname)
	}
	if e.plug, err = newPlug(at, e.prefixes, desired.VethName(r.mark, s.ID, n.ID), ifname); err != nil {
		n.free(e.prefixes, s.name())
		return nil, fmt.Errorf("network %s: %w: %w", n.Def.Name, err, runtime.ErrInvalid)
	}
	s.endpoints = append(s.endpoints, e)
	n.members[s.ID] = true
	r.observeNetworkLocked(n) // a new or idle network has no directory
	return e, nil
}

func (r *registry) leaveLocked(s *sandbox, endpoints ...*endpoint) {
	for _, e := range endpoints {
		e.net.free(e.prefixes, s.name())
		delete(e.net.members, s.ID)
		if !e.net.used() {
			r.wake.fire()
		}
	}
}

// releaseLocked also wakes the callers that wait on a busyError. A failed add
// must not do that, or it would wake itself and spin.
func (r *registry) releaseLocked(s *sandbox, endpoints ...*endpoint) {
	r.leaveLocked(s, endpoints...)
	close(r.released)
	r.released = make(chan struct{})
}

// networkLocked finds a network, and registers it on first use.
func (r *registry) networkLocked(nameOrID string) (*network, error) {
	def, ok := r.opt.Source.Network(nameOrID)
	if !ok {
		return nil, fmt.Errorf("network %s: %w", nameOrID, runtime.ErrNotFound)
	}
	if n := r.networks[desired.ID(def)]; n != nil {
		return n, nil
	}
	n, err := newNetwork(def)
	if err == nil {
		r.networks[n.ID] = n
	}
	return n, err
}

// allocateLocked takes all addresses of an endpoint, or none.
func (r *registry) allocateLocked(e *endpoint, owner string, old *runtime.Endpoint, given assigned) (out []netip.Prefix, err error) {
	n, fromManagers := e.net, []string{e.at.Given4, e.at.Given6}
	if g, ok := given[n.Def.Name]; ok {
		fromManagers = []string{g.IPv4, g.IPv6}
	}
	for i, v6 := range []bool{false, true} {
		var p netip.Prefix
		switch {
		case old != nil:
			p, err = n.retake([]string{old.IPv4, old.IPv6}[i], owner)
		case n.Def.Spans():
			p, err = n.take(fromManagers[i], owner)
			if errors.Is(err, runtime.ErrConflict) {
				err = &busyError{err, r.holderLocked(n, v6, fromManagers[i]), r.released}
			}
		default:
			p, err = n.allocate(v6, []string{e.at.IPv4, e.at.IPv6}[i], owner)
		}
		if err != nil {
			n.free(out, owner)
			return nil, err
		}
		if p.IsValid() {
			out = append(out, p)
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("network %s has no subnet: %w", n.Def.Name, runtime.ErrInvalid)
	}
	return out, nil
}

// holderLocked returns the ID of the sandbox that has an address, or "".
func (r *registry) holderLocked(n *network, v6 bool, addr string) string {
	for id := range n.members {
		if e := r.sandboxes[id].endpoint(n.ID); e != nil && e.addr(v6) == addr {
			return id
		}
	}
	return ""
}
