package overlaynet_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/overlaynet/datapath"
	"github.com/dhow-project/dhow/overlaynet/desired"
)

// applied is everything that the kernel and the resolver were made to have.
type applied struct {
	segments map[string]desired.Segment
	remotes  map[string][]desired.Remote
	mesh     *desired.Mesh
	zones    map[string]desired.Zone
	hosts    map[[2]string]desired.Host
	services map[[2]string]desired.ServiceNames
	rules
}

type rules struct {
	ruled       map[string]desired.Segment
	published   map[desired.Frontend][]desired.Backend
	sticky      map[desired.Frontend]bool
	virtuals    map[datapath.Virtual]desired.Pool
	hairpins    map[netip.Addr]bool
	meshTargets map[desired.Frontend]bool
	inbound     desired.Inbound
}

func newApplied() applied {
	return applied{
		segments: map[string]desired.Segment{}, remotes: map[string][]desired.Remote{}, zones: map[string]desired.Zone{},
		hosts: map[[2]string]desired.Host{}, services: map[[2]string]desired.ServiceNames{},
		rules: rules{
			ruled: map[string]desired.Segment{}, published: map[desired.Frontend][]desired.Backend{}, sticky: map[desired.Frontend]bool{},
			virtuals: map[datapath.Virtual]desired.Pool{}, hairpins: map[netip.Addr]bool{}, meshTargets: map[desired.Frontend]bool{},
		},
	}
}

func (p *rules) apply(c datapath.Change) {
	for id, s := range c.Segments {
		delete(p.ruled, id)
		if s != nil {
			p.ruled[id] = *s
		}
	}
	for f, to := range c.Frontends {
		delete(p.published, f)
		delete(p.sticky, f)
		if len(to) > 0 {
			p.published[f] = to
		}
		if c.Sticky[f] {
			p.sticky[f] = true
		}
	}
	for v, pool := range c.Virtuals {
		delete(p.virtuals, v)
		if pool != nil {
			p.virtuals[v] = *pool
		}
	}
	for a, there := range c.Hairpins {
		delete(p.hairpins, a)
		if there {
			p.hairpins[a] = true
		}
	}
	for f, there := range c.MeshTargets {
		delete(p.meshTargets, f)
		if there {
			p.meshTargets[f] = true
		}
	}
	if c.Inbound != nil {
		p.inbound = *c.Inbound
	}
}

// show prints what is there. Bridges that no sandbox uses may stay as long as
// their networks exist, and are left out, unless something leads through them.
func (k *kernel) show() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	used := map[string]bool{}
	for _, plugs := range k.sandboxes {
		for _, p := range plugs {
			used[p.Segment.ID] = true
		}
	}
	var b strings.Builder
	for _, id := range slices.Sorted(maps.Keys(k.applied.segments)) {
		s := k.applied.segments[id]
		if used[id] || s.Tunnel != nil {
			fmt.Fprintf(&b, "segment %s mtu %d keep %v virtual %v tunnel %s\n", s.Name, s.MTU, s.Keep, s.Virtual, deref(s.Tunnel))
		}
	}
	fmt.Fprintf(&b, "mesh %s\n", deref(k.applied.mesh))
	lines(&b, "sandbox", k.sandboxes, func(p []desired.Plug) any {
		var out []string
		for _, x := range p {
			out = append(out, fmt.Sprint(x.Segment.Name, x.Segment.MTU, x.Interface, x.Addrs, x.MAC))
		}
		return out
	})
	lines(&b, "remotes", k.applied.remotes, same)
	lines(&b, "host", k.applied.hosts, same)
	lines(&b, "service", k.applied.services, same)
	lines(&b, "port", k.applied.published, same)
	lines(&b, "sticky", k.applied.sticky, same)
	lines(&b, "virtual", k.applied.virtuals, same)
	lines(&b, "local", k.applied.hairpins, same)
	lines(&b, "mesh target", k.applied.meshTargets, same)
	fmt.Fprintf(&b, "inbound %+v\n", k.applied.inbound)
	return b.String()
}

func same[V any](v V) any { return v }

func deref[T any](p *T) string {
	if p == nil {
		return "none"
	}
	return fmt.Sprintf("%+v", *p)
}

func lines[K comparable, V any](b *strings.Builder, what string, m map[K]V, f func(V) any) {
	var out []string
	for k, v := range m {
		out = append(out, fmt.Sprintf("%s %+v: %+v\n", what, k, f(v)))
	}
	slices.Sort(out)
	b.WriteString(strings.Join(out, ""))
}
