package desired

import (
	"net/netip"
	"slices"
)

// Addrs strips the prefix lengths.
func Addrs(prefixes []netip.Prefix) (out []netip.Addr) {
	for _, p := range prefixes {
		out = append(out, p.Addr())
	}
	return out
}

// parseAddrs returns those of a record's two addresses that are valid.
func parseAddrs(v4, v6 string) (out []netip.Addr) {
	for _, s := range []string{v4, v6} {
		if s == "" {
			continue // the common case; ParseAddr would allocate an error
		}
		if a, err := netip.ParseAddr(s); err == nil {
			out = append(out, a)
		}
	}
	return out
}

func ofFamily(addrs []netip.Addr, v6 bool) (netip.Addr, bool) {
	for _, a := range addrs {
		if a.Is6() == v6 {
			return a, true
		}
	}
	return netip.Addr{}, false
}

func hasFamily(prefixes []netip.Prefix, v6 bool) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr().Is6() == v6 })
}
