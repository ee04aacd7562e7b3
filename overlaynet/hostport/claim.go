package hostport

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/runtime"
)

// Claim reserves a port for each request, or none at all. The owner must have no
// claims yet. had are its bindings under the previous daemon, which it keeps.
func (t *Table) Claim(o Owner, requests []Request, had []runtime.PortBinding) error {
	if len(requests) == 0 {
		return nil
	}
	h := &holder{Owner: o}
	t.holders[o.ID] = h
	requests, had = slices.Clone(requests), slices.Clone(had)
	pin(requests, t.services[o.Service])
	for _, r := range requests {
		var err error
		if i := slices.IndexFunc(had, r.matches); i >= 0 {
			err = t.grant(h, claim{r, had[i].HostPort}, true)
			had = slices.Delete(had, i, i+1)
		} else {
			err = t.choose(h, r)
		}
		if err != nil {
			t.Release(o.ID)
			return err
		}
	}
	return nil
}

func (r Request) matches(b runtime.PortBinding) bool {
	return b.ContainerPort == r.target && b.Protocol == r.protocol && r.accepts(b.HostPort) && b.HostIP == r.addrs[0].String()
}

// Release gives up all claims of a sandbox.
func (t *Table) Release(id string) {
	h := t.holders[id]
	if h == nil {
		return
	}
	claims := h.claims
	h.claims = nil // a service that takes over one of the ports must not adopt them
	for _, c := range claims {
		if !c.fixed() {
			t.history.add(id, c)
		}
		t.leave(h, c.frontends(c.port))
	}
	delete(t.holders, id)
}

// Holds reports whether a sandbox has claims.
func (t *Table) Holds(id string) bool { return t.holders[id] != nil }

// Bindings returns the ports of a sandbox in the order of its requests.
func (t *Table) Bindings(id string) (out []runtime.PortBinding) {
	if !t.Holds(id) {
		return nil
	}
	for _, c := range t.holders[id].claims {
		for _, a := range c.addrs {
			out = append(out, runtime.PortBinding{HostIP: a.String(), HostPort: c.port, ContainerPort: c.target, Protocol: c.protocol})
		}
	}
	return out
}

// choose grants the fixed port, the one that the sandbox had last time, or the next free one.
func (t *Table) choose(h *holder, r Request) (err error) {
	if r.fixed() {
		return t.grant(h, claim{r, r.first}, false)
	}
	if port, ok := t.history.take(h.ID, r); ok && t.grant(h, claim{r, port}, false) == nil {
		return nil
	}
	first, last, start := r.first, r.last, r.first
	if r.first == 0 {
		first, last = t.reserver.Ephemeral()
		start = max(first, min(t.next, last))
	}
	count := int(last) - int(first) + 1
	for i := range count {
		port := first + uint16((int(start-first)+i)%count)
		err = t.grant(h, claim{r, port}, false)
		if err == nil && r.first == 0 {
			t.next = port + 1
		}
		if !errors.Is(err, runtime.ErrConflict) {
			return err
		}
	}
	return fmt.Errorf("no free port from %d to %d for %d/%s: %w", first, last, r.target, r.protocol, err)
}

// grant reserves one port on all addresses of a claim, or on none.
func (t *Table) grant(h *holder, c claim, inherited bool) error {
	frontends := c.frontends(c.port)
	for i, f := range frontends {
		if err := t.join(h, c, f, inherited); err != nil {
			t.leave(h, frontends[:i])
			return err
		}
	}
	h.claims = append(h.claims, c)
	return nil
}

func (t *Table) join(h *holder, c claim, f desired.Frontend, inherited bool) (err error) {
	shared := c.fixed() && h.Service != ""
	p := t.byGroup[h.Group()][f]
	switch {
	case shared && p != nil && p.shared && p.Sandboxes[h.ID] == 0:
	case shared && t.blocked[f].service == h.Service && t.conflict(f) == nil:
		return nil // another process has the port; the sandbox gets it when that frees it
	default:
		if p, err = t.open(f, h.Group(), shared, inherited); err != nil {
			return err
		}
	}
	p.Sandboxes[h.ID] = c.target
	t.changed(p.group)
	return nil
}

func (t *Table) leave(h *holder, frontends []desired.Frontend) {
	for _, f := range frontends {
		if p := t.byGroup[h.Group()][f]; p != nil {
			delete(p.Sandboxes, h.ID)
			t.lostUser(p)
		}
	}
}
