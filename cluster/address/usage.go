package address

import (
	"net/netip"

	"github.com/dhow-project/dhow/stack"
)

// Usage counts the addresses that tasks and containers (held) and services use in a
// network's ranges. It returns nil if the ranges are invalid.
func Usage(n stack.Network, held, services []stack.TaskAddress) (out []stack.RangeUsage) {
	np := newNetworkPools(n)
	if np.err != nil {
		return nil
	}
	for _, u := range []struct {
		kind poolKind
		has  []stack.TaskAddress
	}{{hostPool, held}, {virtualPool, services}} {
		for _, v6 := range []bool{false, true} {
			if !np.pool(u.kind).Has(v6) {
				continue
			}
			use := stack.RangeUsage{Virtual: u.kind == virtualPool, IPv6: v6, Total: np.pool(u.kind).Room(v6)}
			for _, a := range u.has {
				if _, err := netip.ParseAddr(family(a, v6)); err == nil && a.Network == n.Name {
					use.Taken++
				}
			}
			out = append(out, use)
		}
	}
	return out
}

func family(a stack.TaskAddress, v6 bool) string {
	if v6 {
		return a.IPv6
	}
	return a.IPv4
}
