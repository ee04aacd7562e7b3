package daemon

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sort"
	"strings"

	"github.com/dhow-project/dhow/cluster/allocate"
	"github.com/dhow-project/dhow/overlaynet"
	"github.com/dhow-project/dhow/overlaynet/ipam"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// subnets chooses address ranges that overlap neither another network nor a host route.
type subnets struct {
	pools []ipam.Pool // a family without a pool uses the defaults
	avoid func() ([]netip.Prefix, error)
}

// Pick validates the requested subnets and allocates one for each enabled family
// that has none. An overlay network also gets a range of virtual addresses per
// family.
func (s subnets) Pick(want stack.Network, beside allocate.Constraints) (allocate.Ranges, error) {
	var picked allocate.Ranges
	if want.Driver == "host" || want.Driver == "none" || want.Driver == "null" {
		return picked, nil
	}
	taken, err := prefixes(beside.Networks)
	if err != nil {
		return picked, err
	}
	avoid, err := s.avoided(beside.Nodes)
	if err != nil {
		return picked, err
	}
	out, has, err := checkRequested(want.Subnets, taken, avoid)
	if err != nil {
		return picked, err
	}
	c := allocator{subnets: s, beside: beside, mesh: want.Name == stack.IngressNetwork, avoid: prefixesOf(avoid)}
	for _, t := range append(taken, usedRanges(out)...) {
		c.taken = append(c.taken, t.prefix)
	}
	for _, v6 := range []bool{false, true} {
		wanted := v6 && want.EnableIPv6 || !v6 && (want.EnableIPv4 == nil || *want.EnableIPv4)
		if wanted && !has[v6] {
			p, err := c.allocate(v6)
			if err != nil {
				return picked, err
			}
			out = append(out, stack.Subnet{CIDR: p.String()})
		}
	}
	if picked.Subnets, err = withGateways(out); err != nil {
		return picked, err
	}
	want.Subnets = picked.Subnets
	if err := overlaynet.CheckNetwork(want); err != nil {
		return picked, trimmedError{err, "network " + want.Name + ": "}
	}
	if want.Name == stack.LocalNetwork || c.mesh {
		return picked, nil
	}
	picked.Virtual, err = c.virtual(picked.Subnets)
	return picked, err
}

// allocator allocates the ranges of one network from the pools.
type allocator struct {
	subnets
	beside allocate.Constraints
	mesh   bool // the ingress network, whose addresses belong to nodes
	taken  []netip.Prefix
	avoid  []netip.Prefix
}

func (c *allocator) allocate(v6 bool) (netip.Prefix, error) {
	pools := c.family(v6, c.beside)
	if c.mesh {
		pools = widened(pools)
	}
	p, err := ipam.PickSubnet(pools, c.taken, c.avoid)
	if err == nil {
		c.taken = append(c.taken, p)
	}
	return p, err
}

// virtual picks a range for each family of the subnets.
func (c *allocator) virtual(list []stack.Subnet) (out []string, err error) {
	families := map[bool]bool{}
	for _, h := range usedRanges(list) {
		families[h.prefix.Addr().Is6()] = true
	}
	for _, v6 := range []bool{false, true} {
		if !families[v6] {
			continue
		}
		p, err := c.allocate(v6)
		if err != nil {
			return nil, fmt.Errorf("range of virtual addresses: %w", err)
		}
		out = append(out, p.String())
	}
	return out, nil
}

// meshBits sizes the ingress network for 16,000 nodes, if the pools are large enough.
const meshBits = 18

func widened(pools []ipam.Pool) []ipam.Pool {
	out := slices.Clone(pools)
	for i, p := range out {
		if p.Base.Addr().Is4() {
			out[i].Bits = min(p.Bits, max(meshBits, p.Base.Bits()))
		}
	}
	return out
}

// avoided returns the ranges that this host and the other nodes' hosts use.
func (s subnets) avoided(nodes map[string][]string) ([]usedRange, error) {
	own, err := s.avoid()
	if err != nil {
		return nil, err
	}
	var out []usedRange
	for _, p := range own {
		out = append(out, usedRange{p, "this host"})
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		for _, text := range nodes[name] {
			if p, err := netip.ParsePrefix(text); err == nil { // validated when the node reported it
				out = append(out, usedRange{p.Masked(), "node " + name})
			}
		}
	}
	return out, nil
}

func prefixesOf(list []usedRange) []netip.Prefix {
	out := make([]netip.Prefix, len(list))
	for i, h := range list {
		out[i] = h.prefix
	}
	return out
}

// trimmedError is an error without the name of the network, which the caller adds.
type trimmedError struct {
	error
	prefix string
}

func (e trimmedError) Error() string { return strings.TrimPrefix(e.error.Error(), e.prefix) }
func (e trimmedError) Unwrap() error { return e.error }

// checkRequested validates the user's subnets. has records their families (true: IPv6).
func checkRequested(in []stack.Subnet, taken, avoid []usedRange) (out []stack.Subnet, has map[bool]bool, err error) {
	has = map[bool]bool{}
	for _, sn := range in {
		if sn.CIDR == "" {
			if sn.Gateway != "" || sn.Range != "" || len(sn.Aux) > 0 {
				return nil, nil, fmt.Errorf("gateway, ip_range and aux_addresses need a subnet beside them: %w", runtime.ErrInvalid)
			}
			continue
		}
		p, err := netip.ParsePrefix(sn.CIDR)
		if err != nil {
			return nil, nil, fmt.Errorf("subnet %q: %w: %w", sn.CIDR, err, runtime.ErrInvalid)
		}
		p = p.Masked()
		for _, t := range taken {
			if p.Overlaps(t.prefix) {
				return nil, nil, fmt.Errorf("subnet %s overlaps %s of network %s: %w", p, t.prefix, t.owner, runtime.ErrConflict)
			}
		}
		// A wider route (a VPN's 10.0.0.0/8) goes on to serve the rest; a
		// narrower one, or the same, would be cut off.
		for _, a := range avoid {
			if p.Overlaps(a.prefix) && a.prefix.Bits() >= p.Bits() {
				return nil, nil, fmt.Errorf("subnet %s would hide %s, which %s uses itself (ip addr, ip route): choose another: %w", p, a.prefix, a.owner, runtime.ErrConflict)
			}
		}
		has[p.Addr().Is6()] = true
		sn.CIDR = p.String()
		out = append(out, sn)
	}
	return out, has, nil
}

// withGateways sets each missing gateway to the subnet's first address.
func withGateways(list []stack.Subnet) ([]stack.Subnet, error) {
	for i, sn := range list {
		if sn.Gateway == "" {
			p, err := netip.ParsePrefix(sn.CIDR)
			if err != nil {
				return nil, err
			}
			list[i].Gateway = p.Masked().Addr().Next().String()
		}
	}
	return list, nil
}

// usedRange is a prefix that is already in use.
type usedRange struct {
	prefix netip.Prefix
	owner  string // a network, a node or this host
}

func usedRanges(list []stack.Subnet) (out []usedRange) {
	for _, sn := range list {
		if p, err := netip.ParsePrefix(sn.CIDR); err == nil {
			out = append(out, usedRange{prefix: p})
		}
	}
	return out
}

func prefixes(networks []stack.Network) (out []usedRange, err error) {
	for _, n := range networks {
		for _, sn := range n.Subnets {
			p, err := netip.ParsePrefix(sn.CIDR)
			if err != nil {
				return nil, fmt.Errorf("network %s: subnet %q: %w", n.Name, sn.CIDR, err)
			}
			out = append(out, usedRange{p, n.Name})
		}
		for _, v := range n.Virtual {
			p, err := netip.ParsePrefix(v)
			if err != nil {
				return nil, fmt.Errorf("network %s: range %q: %w", n.Name, v, err)
			}
			out = append(out, usedRange{p, n.Name})
		}
	}
	sort.Slice(out, func(i, j int) bool { return out[i].prefix.Addr().Less(out[j].prefix.Addr()) })
	return out, nil
}

// family returns the pools of one address family. It prefers the cluster's pools
// followed by the daemon's, then the daemon's alone, then the defaults. The IPv6
// default is the cluster's unique local range.
func (s subnets) family(v6 bool, b allocate.Constraints) []ipam.Pool {
	seed := b.Seed
	if seed == "" {
		seed = machineID()
	}
	own := clusterPools(b)
	if len(own) > 0 && !slices.Equal(s.pools, ipam.DefaultPools()) {
		own = append(own, s.pools...) // lets the user extend the cluster's pools
	}
	for _, pools := range [][]ipam.Pool{own, s.pools, ipam.DefaultPools(), {ipam.ULAPool(seed)}} {
		var out []ipam.Pool
		for _, p := range pools {
			if p.Base.Addr().Is6() == v6 {
				out = append(out, p)
			}
		}
		if out != nil {
			return out
		}
	}
	return nil
}

// clusterPools returns the pools in the cluster's settings.
func clusterPools(b allocate.Constraints) (out []ipam.Pool) {
	for _, text := range b.Pools {
		p, err := netip.ParsePrefix(text)
		if err != nil { // validated when it was set
			continue
		}
		bits := b.Size
		if bits == 0 {
			bits = 24
		}
		if p.Addr().Is6() {
			bits = 64
		}
		out = append(out, ipam.Pool{Base: p.Masked(), Bits: max(bits, p.Bits())})
	}
	return out
}

// machineID returns machine-id(5), or the hostname if there is none.
func machineID() string {
	if b, err := os.ReadFile("/etc/machine-id"); err == nil && len(b) > 0 {
		return string(b)
	}
	name, _ := os.Hostname()
	return name
}
