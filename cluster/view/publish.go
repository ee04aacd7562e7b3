package view

import (
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// PublishedPorts returns the ingress ports of a service with their host ports. A
// dynamic port is omitted until the leader has allocated a host port for it.
func PublishedPorts(sv *state.Service) []stack.Port {
	all := sv.Spec.IngressPorts()
	chosen := sv.Ports
	out := make([]stack.Port, 0, len(all))
	for _, p := range all {
		if !p.Dynamic() {
			out = append(out, p)
			continue
		}
		if len(chosen) == 0 {
			continue
		}
		p.HostPort, p.HostPortEnd, chosen = chosen[0], 0, chosen[1:]
		if p.HostPort != 0 {
			out = append(out, p)
		}
	}
	return slices.Clip(out)
}
