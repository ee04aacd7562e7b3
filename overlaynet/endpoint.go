package overlaynet

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/stack"
)

// The driver options of an attachment, under Docker's names.
const (
	optIfname  = "com.docker.network.endpoint.ifname"
	optSysctls = "com.docker.network.endpoint.sysctls"
)

// endpoint is a sandbox's place in one network. It never changes.
type endpoint struct {
	at       stack.Attachment
	net      *network
	prefixes []netip.Prefix // its addresses, IPv4 first
	plug     desired.Plug   // without segment and default routes
}

func (e *endpoint) addrs() []netip.Addr { return desired.Addrs(e.prefixes) }

// prefix returns the address of a family, which may be invalid.
func (e *endpoint) prefix(v6 bool) netip.Prefix {
	for _, p := range e.prefixes {
		if p.Addr().Is6() == v6 {
			return p
		}
	}
	return netip.Prefix{}
}

// addr returns the address of a family without its length, or "".
func (e *endpoint) addr(v6 bool) string {
	if p := e.prefix(v6); p.IsValid() {
		return p.Addr().String()
	}
	return ""
}

func (e *endpoint) gateway(v6 bool) netip.Addr { return e.net.Gateway(e.prefix(v6)) }

func (e *endpoint) standalone() bool { return standalone(e.net.Def, e.at) }

// standalone reports whether an attachment has to be registered with the
// managers, because the network spans nodes and no task brings the addresses.
func standalone(def stack.Network, at stack.Attachment) bool {
	return def.Spans() && at.Given4 == "" && at.Given6 == ""
}

// newPlug validates an attachment and returns its veth pair.
func newPlug(at stack.Attachment, addrs []netip.Prefix, host, inside string) (p desired.Plug, err error) {
	p = desired.Plug{Host: host, Interface: inside, MAC: cmp.Or(at.MacAddress, desired.MAC(addrs[0].Addr())), Addrs: slices.Clip(addrs)}
	for _, s := range at.LinkLocalIPs {
		a, err := netip.ParseAddr(s)
		if err != nil || !a.IsLinkLocalUnicast() {
			return p, fmt.Errorf("%q is not a link-local address", s)
		}
		p.Addrs = append(p.Addrs, netip.PrefixFrom(a, a.BitLen()/2)) // 169.254.0.0/16, fe80::/64
	}
	for _, k := range slices.Sorted(maps.Keys(at.DriverOpts)) {
		if k != optIfname && k != optSysctls {
			return p, fmt.Errorf("driver option %s of the attachment is not honoured; these are: %s, %s", k, optIfname, optSysctls)
		}
	}
	if err := desired.CheckInterfaceName(inside); err != nil {
		return p, err
	}
	p.Sysctls, err = parseSysctls(at.DriverOpts[optSysctls], inside)
	return p, err
}

func parseSysctls(list, ifname string) (out map[string]string, err error) {
	for kv := range strings.SplitSeq(list, ",") {
		if kv == "" {
			continue
		}
		k, v, ok := strings.Cut(strings.TrimSpace(kv), "=")
		if !ok {
			return nil, fmt.Errorf("%s: %q is not KEY=VALUE", optSysctls, kv)
		}
		if out == nil {
			out = map[string]string{}
		}
		out[strings.ReplaceAll(k, "IFNAME", ifname)] = v
	}
	return out, nil
}
