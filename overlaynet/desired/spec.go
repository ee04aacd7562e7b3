package desired

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/ipam"
	"github.com/dhow-project/dhow/stack"
)

// Spec is a validated network definition.
type Spec struct {
	Options
	Def      stack.Network
	ID       string         // see ID
	Gateways []netip.Prefix // with the subnets' lengths, IPv4 first
	virtual  []netip.Prefix
}

// ID returns the ID of a network, or its name if it has none.
func ID(def stack.Network) string { return cmp.Or(def.ID, def.Name) }

// Parse validates a network's driver, subnets and options.
func Parse(def stack.Network) (*Spec, error) {
	if err := cmp.Or(checkDriver(def), checkAddressing(def)); err != nil {
		return nil, fmt.Errorf("network %s: %w", def.Name, err)
	}
	subnets, err := ipam.NewNetwork(def.Name, def.Subnets)
	if err != nil {
		return nil, err
	}
	s := &Spec{Def: def, ID: ID(def), Gateways: subnets.Gateways()}
	if s.Options, err = parseOptions(def.DriverOpts, hasFamily(s.Gateways, true)); err != nil {
		return nil, fmt.Errorf("network %s: %w", def.Name, err)
	}
	for _, v := range def.Virtual {
		p, err := netip.ParsePrefix(v)
		if err != nil {
			return nil, fmt.Errorf("network %s: range of virtual addresses: %w", def.Name, err)
		}
		s.virtual = append(s.virtual, p)
	}
	return s, nil
}

func checkDriver(def stack.Network) error {
	switch def.Driver {
	case "", "bridge", "overlay", "default":
		return nil
	}
	return fmt.Errorf("driver %q has no containers of its own", def.Driver)
}

// checkAddressing refuses settings that would otherwise be ignored.
func checkAddressing(def stack.Network) error {
	v4, v6 := def.EnableIPv4 == nil || *def.EnableIPv4, def.EnableIPv6
	if !v4 && !v6 {
		return errors.New("neither IPv4 nor IPv6 is enabled: containers would have no address; network_mode none is for that")
	}
	for _, sn := range def.Subnets {
		p, err := netip.ParsePrefix(sn.CIDR)
		switch {
		case err != nil: // ipam reports it
		case p.Addr().Is6() && !v6:
			return fmt.Errorf("subnet %s is IPv6, which is not enabled: add enable_ipv6: true", p)
		case p.Addr().Is4() && !v4:
			return fmt.Errorf("subnet %s is IPv4, which is disabled: remove enable_ipv4: false", p)
		}
	}
	if d := def.IPAMDriver; d != "" && d != "default" {
		return fmt.Errorf("ipam driver %q is not known: there is default", d)
	}
	for _, k := range slices.Sorted(maps.Keys(def.IPAMOpts)) {
		return fmt.Errorf("ipam option %s is not known: the default driver has none", k)
	}
	return nil
}

// Gateway returns the gateway of the subnet that a container's address is in.
func (s *Spec) Gateway(addr netip.Prefix) netip.Addr {
	for _, g := range s.Gateways {
		if g.Masked() == addr.Masked() {
			return g.Addr()
		}
	}
	return netip.Addr{}
}

// SharesGateway reports whether two networks have a gateway address in common.
func (s *Spec) SharesGateway(o *Spec) bool {
	return slices.ContainsFunc(s.Gateways, func(a netip.Prefix) bool {
		return slices.ContainsFunc(o.Gateways, func(b netip.Prefix) bool { return a.Addr() == b.Addr() })
	})
}
