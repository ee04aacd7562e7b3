package desired

import "net/netip"

// Segment is the part of a network that lies on this node: a bridge and its tunnel.
type Segment struct {
	ID         string         // of the network
	Name       string         // of the network, for messages
	Bridge     string         // interface name
	Gateways   []netip.Prefix // the bridge's addresses with the subnets' lengths, IPv4 first
	Internal   bool
	Masquerade bool           // hide containers' addresses behind the node's
	Separate   bool           // no traffic between the containers of this network
	MTU        int            // bytes; 0: the kernel's default
	Virtual    []netip.Prefix // ranges of virtual addresses, which each sandbox routes to the gateway
	Tunnel     *Tunnel        // nil: no other node has containers in this network
	Keep       bool           // the tunnel is not known yet, so an existing one stays as it is
}

// Has6 reports whether the segment has an IPv6 subnet.
func (s Segment) Has6() bool { return hasFamily(s.Gateways, true) }

// Plug is the veth pair that connects a sandbox to a segment.
type Plug struct {
	Segment   Segment
	Host      string         // name of the end on the bridge
	Interface string         // name of the end inside the sandbox: "eth0"
	MAC       string         // "02:42:ac:11:00:02"
	Addrs     []netip.Prefix // the first of each family is the endpoint's; the rest are link-local
	Gateway4  netip.Addr     // of the default route; invalid: that route does not use this plug
	Gateway6  netip.Addr
	Sysctls   map[string]string // of this interface: "net.ipv4.conf.eth0.arp_notify" -> "1"
}

// Zone is the resolver's configuration for one network.
type Zone struct {
	Network  string // ID
	Name     string // for PTR answers: "web.shop_front"
	Gateways []netip.Addr
	Subnets  []netip.Prefix
	Internal bool
	Forward  map[string][]string // domain -> its resolvers
}
