package lb

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/datapath"
	"github.com/dhow-project/dhow/overlaynet/desired"
)

// model is the content of the table, as data.
type model struct {
	segments    map[string]desired.Segment
	virtuals    map[string]map[netip.Addr]desired.Pool // by network; programmed while that is a segment
	frontends   map[desired.Frontend]desired.Pool
	resolvers   map[netip.Addr]uint16
	hairpins    map[netip.Addr]bool
	inbound     desired.Inbound
	meshTargets map[desired.Frontend]bool
	idleTimeout bool // this kernel has timeouts of our own
	bridged     bool // frames inside a bridge pass the packet filter on this host
}

func newModel() model {
	return model{
		segments: map[string]desired.Segment{}, virtuals: map[string]map[netip.Addr]desired.Pool{},
		frontends: map[desired.Frontend]desired.Pool{}, resolvers: map[netip.Addr]uint16{}, hairpins: map[netip.Addr]bool{},
		meshTargets: map[desired.Frontend]bool{}, idleTimeout: true,
	}
}

// clone is for what is rare: an ordinary change costs what it changes.
func (m model) clone() model {
	c := model{maps.Clone(m.segments), map[string]map[netip.Addr]desired.Pool{}, maps.Clone(m.frontends), maps.Clone(m.resolvers), maps.Clone(m.hairpins), m.inbound, maps.Clone(m.meshTargets), m.idleTimeout, m.bridged}
	for id, pools := range m.virtuals {
		c.virtuals[id] = maps.Clone(pools)
	}
	return c
}

// empty tells whether no table is needed.
func (m model) empty() bool {
	return len(m.segments)+len(m.frontends)+len(m.resolvers) == 0 && m.inbound.Port == 0 && len(m.meshTargets) == 0
}

// place is where a virtual address is programmed: the bridge that it is asked
// for on, and who answers. No bridge: it is not.
type place struct {
	bridge string
	pool   desired.Pool
}

func (m model) place(v datapath.Virtual) place {
	s, there := m.segments[v.Network]
	p, known := m.virtuals[v.Network][v.Addr]
	if !there || !known {
		return place{}
	}
	return place{s.Bridge, p}
}

// placeAfter is the place that v has after the change.
func (m model) placeAfter(v datapath.Virtual, c datapath.Change) place {
	bridge := m.segments[v.Network].Bridge
	if s, touched := c.Segments[v.Network]; touched {
		bridge = ""
		if s != nil {
			bridge = s.Bridge
		}
	}
	pool, known := m.virtuals[v.Network][v.Addr]
	if p, touched := c.Virtuals[v]; touched {
		known = p != nil
		if known {
			pool = *p
		}
	}
	if bridge == "" || !known {
		return place{}
	}
	return place{bridge, pool}
}

func samePool(a, b desired.Pool) bool {
	return a.Sticky == b.Sticky && slices.Equal(a.Backends, b.Backends)
}

// fold makes one change of several: later ones win. A network that goes takes
// its virtual addresses along.
func (m model) fold(jobs []*job) datapath.Change {
	if len(jobs) == 1 && !removesSegment(jobs[0].change) {
		return jobs[0].change
	}
	out := datapath.Change{
		Segments: map[string]*desired.Segment{}, Frontends: map[desired.Frontend][]desired.Backend{}, Resolvers: map[netip.Addr]uint16{},
		Sticky: map[desired.Frontend]bool{}, Virtuals: map[datapath.Virtual]*desired.Pool{}, Hairpins: map[netip.Addr]bool{},
		MeshTargets: map[desired.Frontend]bool{},
	}
	for _, j := range jobs {
		c := j.change
		for id, s := range c.Segments {
			out.Segments[id] = s
			if s == nil {
				m.dropVirtuals(id, out.Virtuals)
			}
		}
		maps.Copy(out.Virtuals, c.Virtuals)
		maps.Copy(out.Resolvers, c.Resolvers)
		maps.Copy(out.Hairpins, c.Hairpins)
		maps.Copy(out.MeshTargets, c.MeshTargets)
		for f, to := range c.Frontends {
			out.Frontends[f], out.Sticky[f] = to, c.Sticky[f]
		}
		if c.Inbound != nil {
			out.Inbound = c.Inbound
		}
	}
	return out
}

func removesSegment(c datapath.Change) bool {
	for _, s := range c.Segments {
		if s == nil {
			return true
		}
	}
	return false
}

func (m model) dropVirtuals(network string, out map[datapath.Virtual]*desired.Pool) {
	for v := range out {
		if v.Network == network {
			out[v] = nil
		}
	}
	for a := range m.virtuals[network] {
		out[datapath.Virtual{Network: network, Addr: a}] = nil
	}
}

// merge is what the model is after the change.
func (m *model) merge(c datapath.Change) {
	for id, s := range c.Segments {
		if s == nil {
			delete(m.segments, id)
		} else {
			m.segments[id] = *s
		}
	}
	for v, p := range c.Virtuals {
		m.setVirtual(v, p)
	}
	for f, to := range c.Frontends {
		if len(to) == 0 {
			delete(m.frontends, f)
		} else {
			m.frontends[f] = desired.Pool{Backends: to, Sticky: c.Sticky[f]}
		}
	}
	for a, p := range c.Resolvers {
		if p == 0 {
			delete(m.resolvers, a)
		} else {
			m.resolvers[a] = p
		}
	}
	for a, here := range c.Hairpins {
		if here {
			m.hairpins[a] = true
		} else {
			delete(m.hairpins, a)
		}
	}
	for f, on := range c.MeshTargets {
		if on {
			m.meshTargets[f] = true
		} else {
			delete(m.meshTargets, f)
		}
	}
	if c.Inbound != nil {
		m.inbound = *c.Inbound
	}
}

func (m *model) setVirtual(v datapath.Virtual, p *desired.Pool) {
	pools := m.virtuals[v.Network]
	switch {
	case p == nil:
		delete(pools, v.Addr)
		if len(pools) == 0 {
			delete(m.virtuals, v.Network)
		}
	case pools == nil:
		m.virtuals[v.Network] = map[netip.Addr]desired.Pool{v.Addr: *p}
	default:
		pools[v.Addr] = *p
	}
}

// whole is the change that makes this model of an empty one.
func (m model) whole() datapath.Change {
	c := datapath.Change{
		Segments: map[string]*desired.Segment{}, Frontends: map[desired.Frontend][]desired.Backend{}, Resolvers: m.resolvers,
		Sticky: map[desired.Frontend]bool{}, Virtuals: map[datapath.Virtual]*desired.Pool{}, Hairpins: m.hairpins, Inbound: &m.inbound, MeshTargets: m.meshTargets,
	}
	for id, s := range m.segments {
		c.Segments[id] = &s
	}
	for id, pools := range m.virtuals {
		for a, p := range pools {
			c.Virtuals[datapath.Virtual{Network: id, Addr: a}] = &p
		}
	}
	for f, p := range m.frontends {
		c.Frontends[f], c.Sticky[f] = p.Backends, p.Sticky
	}
	return c
}
