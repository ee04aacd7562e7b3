package desired

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/dhow-project/dhow/stack"
)

// The driver options of a network, under Docker's names.
const (
	optMTU         = "com.docker.network.driver.mtu"
	optBridge      = "com.docker.network.bridge.name"
	optICC         = "com.docker.network.bridge.enable_icc"
	optMasquerade  = "com.docker.network.bridge.enable_ip_masquerade"
	optHostBinding = "com.docker.network.bridge.host_binding_ipv4"
	optMode4       = "com.docker.network.bridge.gateway_mode_ipv4"
	optMode6       = "com.docker.network.bridge.gateway_mode_ipv6"
	optDefault     = "com.docker.network.bridge.default_bridge" // accepted, but without effect
	optPrefix      = "com.docker.network.container_iface_prefix"
)

// Options are the parsed driver options of a network.
type Options struct {
	HostBinding     netip.Addr // for published ports that name no address; invalid: all addresses
	InterfacePrefix string     // inside sandboxes: "eth"

	bridge     string // "": derived from the network's ID
	mtu        int    // 0: derived from the node's links
	separate   bool
	masquerade bool
	ipv6       bool // the network has IPv6, which bounds mtu
}

// networkOptions has the parser of each option.
var networkOptions = map[string]func(o *Options, v string) error{
	optMTU: (*Options).setMTU,
	"mtu":  (*Options).setMTU,
	optBridge: func(o *Options, v string) error {
		o.bridge = v
		return CheckInterfaceName(v)
	},
	optICC: func(o *Options, v string) error {
		icc, err := boolean(v)
		o.separate = !icc
		return err
	},
	optMasquerade: func(o *Options, v string) (err error) {
		o.masquerade, err = boolean(v)
		return err
	},
	optHostBinding: func(o *Options, v string) (err error) {
		o.HostBinding, err = netip.ParseAddr(v)
		if err != nil || !o.HostBinding.Is4() {
			return fmt.Errorf("%q is not an IPv4 address", v)
		}
		return nil
	},
	optMode4: gatewayMode,
	optMode6: gatewayMode,
	optPrefix: func(o *Options, v string) error {
		if len(v) > 10 {
			return fmt.Errorf("%q leaves no room for a number in the 15 characters of an interface name", v)
		}
		o.InterfacePrefix = v
		return CheckInterfaceName(v)
	},
	optDefault: func(*Options, string) error { return nil },
}

func parseOptions(opts map[string]string, ipv6 bool) (Options, error) {
	o := Options{InterfacePrefix: "eth", masquerade: true, ipv6: ipv6}
	for _, k := range slices.Sorted(maps.Keys(opts)) {
		set := networkOptions[k]
		if set == nil {
			known := slices.Sorted(maps.Keys(networkOptions))
			return o, fmt.Errorf("driver option %s is not honoured; these are: %s", k, strings.Join(known, ", "))
		}
		if err := set(&o, opts[k]); err != nil {
			return o, fmt.Errorf("driver option %s: %w", k, err)
		}
	}
	return o, nil
}

// HostBinding returns Options.HostBinding without parsing the whole network.
func HostBinding(def stack.Network) netip.Addr {
	a, _ := netip.ParseAddr(def.DriverOpts[optHostBinding])
	return a
}

func (o *Options) setMTU(v string) error {
	mtu, err := strconv.Atoi(v)
	switch {
	case err != nil || mtu < 68 || mtu > 65535: // RFC 791, and the kernel's limit for veth
		return fmt.Errorf("%q is not an MTU: want 68 to 65535 bytes", v)
	case mtu < minMTU6 && o.ipv6:
		return fmt.Errorf("%d bytes are too few for IPv6, which needs %d", mtu, minMTU6)
	}
	o.mtu = mtu
	return nil
}

func gatewayMode(_ *Options, v string) error {
	switch v {
	case "", "nat":
		return nil
	case "isolated":
		return errors.New("isolated is not honoured; internal: true keeps a network from the outside")
	case "routed", "nat-unprotected":
		return fmt.Errorf("%s is not honoured, nat is; enable_ip_masquerade \"false\" keeps the containers' own addresses on the way out", v)
	}
	return fmt.Errorf("%q is not a mode; nat is honoured", v)
}

func boolean(v string) (bool, error) {
	b, err := strconv.ParseBool(v)
	if err != nil {
		return false, fmt.Errorf("%q is neither true nor false", v)
	}
	return b, nil
}
