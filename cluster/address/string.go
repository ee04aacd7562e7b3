package address

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// String lists each address and host port with its owner, in sorted lines.
func (al *Allocator) String() string {
	var lines []string
	for _, n := range al.networks {
		for s, list := range map[string]map[string]string{"": n.hosts.Holders(), " virtual": n.virtual.Holders()} {
			for a, owner := range list {
				lines = append(lines, fmt.Sprintf("%s%s %s: %s", n.network.Name, s, a, owner))
			}
		}
	}
	for p, services := range al.ports {
		lines = append(lines, fmt.Sprintf("port %d/%s: %s", p.number, p.proto, strings.Join(slices.Sorted(maps.Keys(services)), ", ")))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
