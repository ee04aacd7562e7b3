package deploy

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/dhow-project/dhow/cluster/schedule"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// checkPorts refuses host ports that another service publishes. A standalone node
// checks only when a container starts, so its services may use a port in turn.
func checkPorts(snap *state.Snapshot, p *plan.Plan) error {
	if c := snap.Cluster(); c == nil || !c.Open {
		return nil
	}
	names := p.Stack.ServiceNames()
	var found stack.Problems
	for i, name := range names {
		if _, ok := p.Step(plan.Service, name); !ok {
			continue
		}
		mine := p.Stack.Services[name]
		if len(mine.Container.Ports) == 0 {
			continue
		}
		for _, other := range publishers(snap, p.Stack, names[:i]) {
			for _, text := range clashes(snap.Nodes(), &mine, other) {
				found = append(found, stack.Problem{Path: "services." + name + ".ports", Msg: text})
			}
		}
	}
	if len(found) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %w", runtime.ErrConflict, found)
}

// publisher is a service that may already hold host ports.
type publisher struct {
	name    string // for messages
	spec    *stack.Service
	dynamic []uint16 // host ports allocated by the leader
}

// publishers returns the services of other stacks and the named services of s.
func publishers(snap *state.Snapshot, s stack.Stack, own []string) (out []publisher) {
	for _, rec := range snap.Stacks() {
		if rec.Name == s.Name {
			continue
		}
		for _, sv := range snap.Services(rec.Name) {
			if !sv.Removing && len(sv.Spec.Container.Ports) > 0 {
				out = append(out, publisher{"service " + sv.Name + " of stack " + sv.Stack, &sv.Spec, sv.Ports})
			}
		}
	}
	for _, name := range own {
		sv := s.Services[name]
		out = append(out, publisher{"service " + name + " of this stack", &sv, nil})
	}
	return out
}

// clashes returns a sentence for each port of mine that other holds.
func clashes(nodes []*stack.Node, mine *stack.Service, other publisher) (out []string) {
	theirs := view.PublishedPorts(&state.Service{Spec: *other.spec, Ports: other.dynamic})
	for _, p := range other.spec.Container.Ports {
		if p.Mode == "host" && other.spec.Container.OwnNetworks() && !p.Dynamic() {
			theirs = append(theirs, p)
		}
	}
	for _, a := range mine.Container.Ports {
		if a.Dynamic() || !mine.Container.OwnNetworks() {
			continue
		}
		for _, b := range theirs {
			if !samePort(a, b) {
				continue
			}
			how := "publishes it on all nodes"
			if a.Mode == "host" && b.Mode == "host" {
				if !mustShareNode(nodes, mine, other.spec) {
					continue
				}
				how = "has it on the nodes that this service has to run on"
			} else if b.Mode == "host" {
				how = "has it on its nodes (mode host)"
			}
			out = append(out, fmt.Sprintf("port %s is taken: %s %s; choose another host port, or take that one down first", portName(a), other.name, how))
		}
	}
	return out
}

// samePort reports whether two ports cannot both be published on one node. A port
// without a host address covers all addresses of both families.
func samePort(a, b stack.Port) bool {
	if a.HostPort != b.HostPort || cmp.Or(a.Protocol, "tcp") != cmp.Or(b.Protocol, "tcp") {
		return false
	}
	x, errA := netip.ParseAddr(a.HostIP)
	y, errB := netip.ParseAddr(b.HostIP)
	if errA != nil || errB != nil {
		return true
	}
	x, y = x.Unmap(), y.Unmap()
	return x == y || x.Is4() == y.Is4() && (x.IsUnspecified() || y.IsUnspecified())
}

// mustShareNode reports whether the scheduler cannot keep two services apart,
// because one of them has a task on every node that the other can use.
func mustShareNode(nodes []*stack.Node, a, b *stack.Service) bool {
	both, onlyA, onlyB := 0, 0, 0
	for _, n := range nodes {
		fa, fb := schedule.Fits(a, n) == "", schedule.Fits(b, n) == ""
		switch {
		case fa && fb:
			both++
		case fa:
			onlyA++
		case fb:
			onlyB++
		}
	}
	everywhere := func(s *stack.Service) bool { return s.Mode == stack.Global || s.Mode == stack.GlobalJob }
	switch {
	case everywhere(a) && everywhere(b):
		return both > 0
	case everywhere(a):
		return both > 0 && onlyB == 0
	case everywhere(b):
		return both > 0 && onlyA == 0
	}
	return both == 1 && onlyA == 0 && onlyB == 0
}

func portName(p stack.Port) string {
	name := fmt.Sprintf("%d/%s", p.HostPort, cmp.Or(p.Protocol, "tcp"))
	if p.HostIP != "" {
		return p.HostIP + ":" + name
	}
	return name
}
