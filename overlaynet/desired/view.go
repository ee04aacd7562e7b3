package desired

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dhow-project/dhow/stack"
)

// View is a directory as one node sees it. It holds all the work that grows with
// the cluster, so a change of a local sandbox does not repeat that work.
type View struct {
	Node         *Node
	Directory    *stack.Directory // nil: not known yet
	Remote       []*Endpoint      // reachable endpoints on other nodes, by ID
	Services     []*Service       // by name
	Publications []*Publication   // by service; only in the ingress directory

	endpoints []*Endpoint            // one per record, by ID
	tasks     map[string][]*Endpoint // the same, by service
}

// Resolve returns a node's view of a directory. The result shares memory with
// prev, which may be nil, but its content does not depend on prev. If node and
// dir are those of prev, the result is prev.
func Resolve(node *Node, dir *stack.Directory, prev *View) *View {
	if prev == nil || prev.Node != node {
		prev = &View{Node: node, tasks: map[string][]*Endpoint{}}
	}
	if dir == prev.Directory {
		return prev
	}
	v := &View{Node: node, Directory: dir}
	dir = cmp.Or(dir, &stack.Directory{})
	v.endpoints = resolveEndpoints(&node.Fabric, dir.Endpoints, prev.endpoints)
	v.tasks = groupByService(v.endpoints, prev)
	v.Remote = slices.DeleteFunc(slices.Clone(v.endpoints), func(e *Endpoint) bool { return !e.Via.IsValid() })
	v.Services = items(dir.Services, func(s *stack.ServiceAddress) Service { return Service{record: s, tasks: v.tasks[s.Service]} })
	v.Publications = items(dir.Published, func(p *stack.Published) Publication { return Publication{p, v.tasks[p.Service]} })
	sortItems(v.Services)
	sortItems(v.Publications)
	return v
}

// Service returns the service with this name, or nil.
func (v *View) Service(name string) *Service { return find(v.Services, name) }

// resolveEndpoints reuses the endpoints of prev whose records are unchanged.
func resolveEndpoints(f *Fabric, records []stack.Endpoint, prev []*Endpoint) []*Endpoint {
	out := make([]*Endpoint, len(records))
	for i := range records {
		r := &records[i]
		for len(prev) > 0 && prev[0].ID() < r.ID {
			prev = prev[1:]
		}
		if len(prev) > 0 && sameRecord(&prev[0].record, r) {
			out[i], prev = prev[0], prev[1:]
		} else {
			out[i] = newEndpoint(f, r)
		}
	}
	sortItems(out)
	return out
}

// groupByService reuses the groups of prev whose endpoints are unchanged.
func groupByService(endpoints []*Endpoint, prev *View) map[string][]*Endpoint {
	groups, changed := maps.Clone(prev.tasks), map[string]bool{}
	for old, now := range Diff(prev.endpoints, endpoints) {
		for _, e := range []*Endpoint{old, now} {
			if e != nil && e.record.Service != "" {
				changed[e.record.Service] = true
				delete(groups, e.record.Service)
			}
		}
	}
	for _, e := range endpoints {
		if service := e.record.Service; changed[service] {
			groups[service] = append(groups[service], e)
		}
	}
	return groups
}

// items converts records with two allocations, however many there are.
func items[R, T any](records []R, convert func(*R) T) []*T {
	values, out := make([]T, len(records)), make([]*T, len(records))
	for i := range records {
		values[i] = convert(&records[i])
		out[i] = &values[i]
	}
	return out
}
