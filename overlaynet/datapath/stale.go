package datapath

import (
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

// AnyNetwork stands for all networks. A task behind a published port can have
// clients in each of them.
const AnyNetwork = ""

// stale is a set of connections that lead to the wrong place.
type stale struct {
	gone     map[netip.Addr]departure // addresses that no container answers at
	draining map[netip.Addr]bool      // addresses that are not ready; a UDP flow would stay with them for ever
	ports    []desired.Frontend       // UDP ports that were just published; the kernel translates only new flows
}

// departure describes a container that has gone.
type departure struct {
	network  string         // ID of the network that has its clients, or AnyNetwork
	downNode netip.AddrPort // valid: only its node is down, and the container may still run
}

// addEndpoints adds the remote endpoints that went away or stopped being ready.
func (s *stale) addEndpoints(network string, have, want []*desired.Endpoint) {
	for old, now := range desired.Diff(have, want) {
		if old == nil {
			continue
		}
		for _, a := range old.Addrs {
			switch {
			case now == nil || !slices.Contains(now.Addrs, a):
				set(&s.gone, a, departure{network: network})
			case old.Up && !now.Up:
				set(&s.gone, a, departure{network, now.DownNode})
			case old.Ready && !now.Ready:
				set(&s.draining, a, true)
			}
		}
	}
}

// merge adds the entries of newer, which win.
func (s *stale) merge(newer stale) {
	for a, d := range newer.gone {
		set(&s.gone, a, d)
	}
	for a := range newer.draining {
		set(&s.draining, a, true)
	}
	s.ports = append(s.ports, newer.ports...)
}

func (s *stale) empty() bool { return len(s.gone)+len(s.draining)+len(s.ports) == 0 }

// set assigns to a map and allocates it on first use.
func set[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}
