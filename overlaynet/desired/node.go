package desired

import (
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/stack"
)

// Mesh is the routing mesh: the link between nodes over which a published port
// reaches tasks on other nodes.
type Mesh struct {
	Tunnel
	MTU    int                   // bytes
	Addrs  []netip.Prefix        // of this node, at most one per family
	Peers  map[uint16]MeshPeer   // by node number, without this node
	Routes map[netip.Addr]uint16 // address of a remote task -> number of its node
}

// MeshPeer is another node on the mesh.
type MeshPeer struct {
	Via   netip.Addr   // in the underlay
	Addrs []netip.Addr // on the mesh
	MAC   string       // of its mesh device
}

// Inbound lists the senders that this node accepts tunnel traffic from.
type Inbound struct {
	Port  uint16              // UDP port of VXLAN
	Peers map[netip.Addr]bool // underlay addresses of the other nodes
	Nodes map[netip.Addr]bool // all their addresses, to recognise their requests to published ports
	Mesh  string              // name of the mesh device; "": none
	Marks map[string]uint16   // hardware address on the mesh -> node number
}

// Node holds the facts about this node, and the state that follows from them alone.
type Node struct {
	Fabric
	mark    string
	mesh    *Mesh // without routes; nil: this node is not on a mesh
	inbound Inbound
}

// NewNode returns the node that has this Mark in the fabric.
func NewNode(mark string, f Fabric) *Node {
	mesh := meshOf(mark, &f)
	return &Node{Fabric: f, mark: mark, mesh: mesh, inbound: inboundOf(&f, mesh)}
}

func meshOf(mark string, f *Fabric) *Mesh {
	self := f.Peers[f.Node]
	if f.Mesh == nil || self.Number == 0 || !self.Addr.IsValid() {
		return nil
	}
	mesh := &Mesh{Tunnel: *f.tunnel(MeshDevice(mark), f.Mesh.VNI), Addrs: meshAddrs(f.Mesh, self.Number), Peers: map[uint16]MeshPeer{}}
	mesh.MTU = f.tunnelMTU(hasFamily(mesh.Addrs, true))
	for id := range f.Peers {
		p, ok := f.reachable(id)
		if !ok || p.Number == 0 {
			continue
		}
		if addrs := Addrs(meshAddrs(f.Mesh, p.Number)); len(addrs) > 0 {
			mesh.Peers[p.Number] = MeshPeer{Via: p.Addr, Addrs: addrs, MAC: MAC(addrs[0])}
		}
	}
	return mesh
}

// meshAddrs returns a node's addresses on the mesh, IPv4 first. Each is the base
// of a subnet plus the node's number.
func meshAddrs(def *stack.Network, number uint16) (out []netip.Prefix) {
	for _, s := range def.Subnets {
		p, err := netip.ParsePrefix(s.CIDR)
		if err != nil {
			continue
		}
		b := p.Masked().Addr().AsSlice()
		carry := uint32(number)
		for i := len(b) - 1; i >= 0 && carry > 0; i-- {
			carry += uint32(b[i])
			b[i] = byte(carry)
			carry >>= 8
		}
		if a, ok := netip.AddrFromSlice(b); ok && p.Contains(a) {
			out = append(out, netip.PrefixFrom(a, p.Bits()))
		}
	}
	slices.SortStableFunc(out, func(a, b netip.Prefix) int { return a.Addr().BitLen() - b.Addr().BitLen() })
	return out
}

// inboundOf admits every node of the cluster, including those that are down.
func inboundOf(f *Fabric, mesh *Mesh) Inbound {
	if len(f.Peers) < 2 {
		return Inbound{}
	}
	in := Inbound{Port: f.port(), Peers: map[netip.Addr]bool{}, Nodes: map[netip.Addr]bool{}}
	for id, p := range f.Peers {
		if id == f.Node {
			continue
		}
		if p.Addr.IsValid() {
			in.Peers[p.Addr], in.Nodes[p.Addr] = true, true
		}
		for _, a := range p.Addrs {
			in.Nodes[a] = true
		}
	}
	if mesh != nil {
		in.Mesh, in.Marks = mesh.Device, map[string]uint16{}
		for number, p := range mesh.Peers {
			in.Marks[p.MAC] = number
		}
	}
	return in
}
