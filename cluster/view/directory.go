package view

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Directory returns the records of a topic, or only those with the given keys if
// keys is not nil.
func Directory(snap *state.Snapshot, topic string, keys []string) *stack.Directory {
	d := directory{snap: snap, topic: topic, out: &stack.Directory{}, services: map[[2]string]*state.Service{}}
	c := snap.Cluster()
	switch {
	case topic == "" && (c == nil || !c.Open):
	case keys == nil && topic == "":
		d.allPublished()
	case keys == nil:
		d.all()
	default:
		d.some(keys)
	}
	d.sort()
	return d.out
}

// directory collects the records of one topic.
type directory struct {
	snap     *state.Snapshot
	topic    string
	out      *stack.Directory
	services map[[2]string]*state.Service
}

func (d *directory) all() {
	for _, t := range d.snap.NetworkTasks(d.topic) {
		d.task(t)
	}
	for _, e := range d.snap.Endpoints(d.topic) {
		d.standalone(e)
	}
	for _, s := range d.snap.Stacks() {
		for _, n := range s.Spec.Networks {
			if n.Name != d.topic {
				continue
			}
			for _, sv := range d.snap.Services(s.Name) {
				d.service(sv)
			}
			break
		}
	}
}

func (d *directory) allPublished() {
	for _, s := range d.snap.Stacks() {
		for _, sv := range d.snap.Services(s.Name) {
			if !d.published(sv) {
				continue
			}
			for _, t := range d.snap.ServiceTasks(sv.Stack, sv.Name) {
				d.task(t)
			}
		}
	}
}

// some adds the records with the given keys and skips those that no longer exist.
func (d *directory) some(keys []string) {
	for _, key := range keys {
		kind, name, _ := strings.Cut(key, "/")
		switch kind {
		case "endpoint":
			if t := d.snap.Task(name); t != nil {
				d.task(t)
			} else if e := d.snap.Endpoint(name, d.topic); e != nil {
				d.standalone(e)
			}
		case "service", "published":
			stackName, service, _ := strings.Cut(name, "/")
			sv := d.snap.Service(stackName, service)
			switch {
			case sv == nil:
			case d.topic == "":
				d.published(sv)
			default:
				d.service(sv)
			}
		}
	}
}

func (d *directory) sort() {
	slices.SortFunc(d.out.Endpoints, func(a, b stack.Endpoint) int { return strings.Compare(a.ID, b.ID) })
	slices.SortFunc(d.out.Services, func(a, b stack.ServiceAddress) int { return strings.Compare(a.Service, b.Service) })
	slices.SortFunc(d.out.Published, func(a, b stack.Published) int { return strings.Compare(a.Service, b.Service) })
}

func (d *directory) serviceOf(t *stack.Task) *state.Service {
	key := [2]string{t.Stack, t.Service}
	sv, ok := d.services[key]
	if !ok {
		sv = d.snap.Service(t.Stack, t.Service)
		d.services[key] = sv
	}
	return sv
}

// down reports whether a node's containers are unreachable.
func (d *directory) down(id string) bool {
	n := d.snap.Node(id)
	return n == nil || n.Down
}

// standalone adds a container that belongs to no task.
func (d *directory) standalone(e *state.Endpoint) {
	out := e.Endpoint
	out.Up = out.Up && !d.down(e.Node)
	out.Ready = out.Ready && out.Up
	d.out.Endpoints = append(d.out.Endpoints, out)
}

// task adds a task if it has an address in the topic's network.
func (d *directory) task(t *stack.Task) {
	sv := d.serviceOf(t)
	if sv == nil {
		return
	}
	spec, _ := sv.SpecOf(t.Version)
	if spec == nil {
		return
	}
	at, ok := d.address(t, sv, spec)
	if !ok {
		return
	}
	e := stack.Endpoint{
		ID: t.ID, Network: at.Network, Node: t.Node, Container: t.Status.ContainerID, Name: containerName(d.snap, t),
		Service: t.Key(), IPv4: at.IPv4, IPv6: at.IPv6,
		Up: t.Status.State == stack.TaskRunning && !d.down(t.Node),
	}
	e.Ready = e.Up && !t.Status.Paused && (t.Status.Health == "" || t.Status.Health == "healthy") && t.Draining == 0 && t.Desired == stack.DesiredRun
	if d.topic != "" {
		d.names(&e, t, spec)
	}
	d.out.Endpoints = append(d.out.Endpoints, e)
}

// address returns a task's address in the topic's network. For published ports it
// uses the network of the default route, which may differ between IPv4 and IPv6.
func (d *directory) address(t *stack.Task, sv *state.Service, spec *stack.Service) (at stack.TaskAddress, ok bool) {
	if d.topic != "" {
		i := slices.IndexFunc(t.Addresses, func(a stack.TaskAddress) bool { return a.Network == d.topic })
		if i < 0 {
			return at, false
		}
		return t.Addresses[i], true
	}
	if len(sv.Spec.IngressPorts()) == 0 {
		return at, false
	}
	four := d.defaultRoute(t, spec, func(a stack.TaskAddress) string { return a.IPv4 })
	six := d.defaultRoute(t, spec, func(a stack.TaskAddress) string { return a.IPv6 })
	at = stack.TaskAddress{Network: cmp.Or(four.Network, six.Network), IPv4: four.IPv4, IPv6: six.IPv6}
	return at, at.Network != ""
}

// attached returns the real names of a task's networks in the order of its spec.
// It prefers the names in the task's addresses, because the stack may have renamed
// or dropped a network since the task was created.
func attached(snap *state.Snapshot, t *stack.Task, spec *stack.Service) []string {
	names := snap.Attached(t.Stack, spec)
	if len(t.Addresses) == len(names) {
		for i, a := range t.Addresses {
			names[i] = a.Network
		}
	}
	return names
}

// names fills in the DNS names and the MAC address of a task's endpoint.
func (d *directory) names(e *stack.Endpoint, t *stack.Task, spec *stack.Service) {
	if len(e.Container) >= 12 {
		e.Names = append(e.Names, e.Container[:12])
	}
	if h := spec.Container.Hostname; h != "" {
		e.Names = append(e.Names, h)
	}
	e.Aliases = []string{t.Service}
	for i, name := range attached(d.snap, t, spec) {
		if name != d.topic {
			continue
		}
		at := spec.Container.Networks[i]
		for _, a := range at.Aliases {
			if !slices.Contains(e.Aliases, a) {
				e.Aliases = append(e.Aliases, a)
			}
		}
		e.MAC = at.MacAddress
		if e.MAC == "" && i == 0 {
			e.MAC = spec.Container.MacAddress
		}
	}
}

// defaultRoute returns a task's address in the network of its default route for
// one address family. It applies the same rule as the node: highest GwPriority,
// then highest Priority, then first in the file, and never an internal network.
func (d *directory) defaultRoute(t *stack.Task, spec *stack.Service, of func(stack.TaskAddress) string) (best stack.TaskAddress) {
	var won stack.Attachment
	names := attached(d.snap, t, spec)
	for i, at := range spec.Container.Networks {
		n := d.snap.Network(names[i])
		has := slices.IndexFunc(t.Addresses, func(a stack.TaskAddress) bool { return a.Network == names[i] && of(a) != "" })
		if n == nil || n.Internal || has < 0 {
			continue
		}
		if best.Network == "" || at.GwPriority > won.GwPriority || at.GwPriority == won.GwPriority && at.Priority > won.Priority {
			best, won = t.Addresses[has], at
		}
	}
	return best
}

// service adds a service that has, or will have, tasks in the topic's network.
func (d *directory) service(sv *state.Service) {
	i := slices.Index(d.snap.Attached(sv.Stack, &sv.Spec), d.topic)
	if !sv.Spec.Container.OwnNetworks() {
		i = -1
	}
	a := slices.IndexFunc(sv.Addresses, func(a stack.TaskAddress) bool { return a.Network == d.topic })
	if i < 0 && a < 0 {
		return
	}
	out := stack.ServiceAddress{
		Service: sv.Stack + "/" + sv.Name, Names: []string{sv.Name}, Sticky: sv.Spec.Sticky,
		Single: sv.Spec.Mode == stack.Replicated && sv.Spec.Replicas <= 1,
	}
	if a >= 0 {
		out.IPv4, out.IPv6 = sv.Addresses[a].IPv4, sv.Addresses[a].IPv6
	}
	if i >= 0 {
		for _, alias := range sv.Spec.Container.Networks[i].Aliases {
			if !slices.Contains(out.Names, alias) {
				out.Names = append(out.Names, alias)
			}
		}
	}
	out.Names = append(out.Names, sv.Name+"."+sv.Stack)
	d.out.Services = append(d.out.Services, out)
}

// published adds the ingress ports of a service and reports whether it declares any.
func (d *directory) published(sv *state.Service) bool {
	ports := PublishedPorts(sv)
	if len(ports) == 0 {
		return len(sv.Spec.IngressPorts()) > 0
	}
	d.out.Published = append(d.out.Published, stack.Published{
		Service: sv.Stack + "/" + sv.Name, Ports: ports, Sticky: sv.Spec.Sticky, Local: sv.Spec.PreferLocal,
	})
	return true
}
