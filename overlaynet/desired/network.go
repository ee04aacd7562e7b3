package desired

import (
	"cmp"
)

// Input is everything that the state of a network depends on, apart from the
// sandboxes of this node.
type Input struct {
	Spec      *Spec
	View      *View               // of the network's directory
	Forward   map[string][]string // stack.Network.Forward, the only setting that changes in place
	UplinkMTU int                 // of the link with the default route; see NeedsUplinkMTU
}

// Network is the desired state of one network on one node.
type Network struct {
	Segment  Segment
	Zone     Zone
	Local    []*Local    // by sandbox ID
	Remote   []*Endpoint // by ID
	Services []*Service  // by name
	Hairpin  []*Local    // those that can reach themselves through a virtual address or a published port
}

// ForNetwork returns the desired state of a network. local must be sorted by
// sandbox ID. It replaces the directory's records of this node, which lag behind.
func ForNetwork(in Input, local []*Local) *Network {
	n := &Network{Segment: in.Segment(), Zone: in.zone(), Local: local, Remote: in.View.Remote, Services: in.View.Services}
	n.Hairpin = make([]*Local, 0, len(local))
	for _, l := range local {
		if l.Publishes || n.Service(l.Service).virtual() {
			n.Hairpin = append(n.Hairpin, l)
		}
	}
	return n
}

// Service returns the service with this name, or nil.
func (n *Network) Service(name string) *Service { return find(n.Services, name) }

// ChangedServices returns the names of the services whose addresses or pools may
// differ between two states.
func ChangedServices(have, want *Network) map[string]bool {
	names := map[string]bool{}
	for old, now := range Diff(have.Services, want.Services) {
		names[cmp.Or(old, now).Name()] = true
	}
	for old, now := range Diff(have.Local, want.Local) {
		for _, l := range []*Local{old, now} {
			if l != nil && l.Service != "" {
				names[l.Service] = true
			}
		}
	}
	return names
}

// Segment returns the bridge and the tunnel, which do not depend on sandboxes.
func (in Input) Segment() Segment {
	spec, node := in.Spec, in.View.Node
	s := Segment{
		ID: spec.ID, Name: spec.Def.Name, Bridge: cmp.Or(spec.bridge, bridgeName(node.mark, spec.ID)),
		Gateways: spec.Gateways, Virtual: spec.virtual, MTU: in.MTU(),
		Internal: spec.Def.Internal, Masquerade: spec.masquerade, Separate: spec.separate,
	}
	switch {
	case !spec.Def.Spans():
	case !node.Known || in.View.Directory == nil:
		s.Keep = true
	case len(in.View.Remote) > 0:
		s.Tunnel = node.tunnel(tunnelName(node.mark, spec.ID), spec.Def.VNI)
	}
	return s
}

// MTU returns the configured MTU, or else the largest one that avoids
// fragmentation, because fragments are slow or get lost. 0 means not known.
func (in Input) MTU() int {
	if in.NeedsUplinkMTU() {
		return in.UplinkMTU
	}
	return cmp.Or(in.Spec.mtu, in.View.Node.tunnelMTU(in.Spec.ipv6))
}

// NeedsUplinkMTU reports whether the state depends on UplinkMTU, which is
// expensive to look up.
func (in Input) NeedsUplinkMTU() bool {
	node := in.View.Node
	return in.Spec.mtu == 0 && (!in.Spec.Def.Spans() || node.Known && node.MTU == 0)
}

func (in Input) zone() Zone {
	spec := in.Spec
	z := Zone{Network: spec.ID, Name: spec.Def.Name, Gateways: Addrs(spec.Gateways), Internal: spec.Def.Internal, Forward: in.Forward}
	for _, g := range spec.Gateways {
		z.Subnets = append(z.Subnets, g.Masked())
	}
	return z
}
