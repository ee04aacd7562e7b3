package follow

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
)

// Compose's labels, which tie a container to its stack and service.
const (
	LabelStack   = "com.docker.compose.project"
	LabelService = "com.docker.compose.service"
	LabelNumber  = "com.docker.compose.container-number"
	LabelOneOff  = "com.docker.compose.oneoff"
)

// Container is a container of a stack and the node that has it.
type Container struct {
	container.Summary
	Node api.NodeRef
}

// Name returns the container's name, such as "shop-web-1".
func (c *Container) Name() string {
	if len(c.Names) == 0 {
		return c.ID[:min(12, len(c.ID))]
	}
	return strings.TrimPrefix(c.Names[0], "/")
}

// Stack returns the name of the container's stack.
func (c *Container) Stack() string { return c.Labels[LabelStack] }

// Service returns the name of the container's service.
func (c *Container) Service() string { return c.Labels[LabelService] }

// Number returns the replica number, or 0 if the container has none.
func (c *Container) Number() int {
	n, _ := strconv.Atoi(c.Labels[LabelNumber])
	return n
}

// OneOff reports whether `dhow run` created the container.
func (c *Container) OneOff() bool { return c.Labels[LabelOneOff] == "True" }

// Alive reports whether the container is running, paused or restarting.
func (c *Container) Alive() bool {
	return c.State == container.StateRunning || c.State == container.StatePaused || c.State == container.StateRestarting
}

// Selector selects containers of a stack.
type Selector struct {
	Stack    string
	Services []string // empty: all
	Stopped  bool     // include containers that are not alive
	OneOffs  OneOffs
}

// OneOffs says whether a Selector matches the containers of `dhow run`.
type OneOffs int

// The choices.
const (
	WithoutOneOffs OneOffs = iota
	WithOneOffs
	OnlyOneOffs
)

// Containers lists containers on all nodes that answer, sorted by service and number.
func (c *Cluster) Containers(ctx context.Context, sel Selector) ([]Container, error) {
	list, _, err := c.list(ctx, sel)
	return list, err
}

// list is Containers, and also returns the nodes that did not answer.
func (c *Cluster) list(ctx context.Context, sel Selector) (list []Container, absent []api.Missing, err error) {
	labels := []string{LabelStack + "=" + sel.Stack}
	if sel.OneOffs == OnlyOneOffs {
		labels = append(labels, LabelOneOff+"=True")
	}
	found, absent, err := c.daemon.ContainersEverywhere(ctx, client.ListOptions{All: sel.Stopped, Filters: client.Filters{"label": labels}})
	if err != nil {
		return nil, nil, err
	}
	list = make([]Container, len(found))
	for i, ct := range found {
		list[i].Summary = ct.Summary
		if ct.Node != nil {
			list[i].Node = *ct.Node
		}
	}
	c.recordList(list, absent)
	list = slices.DeleteFunc(list, func(ct Container) bool {
		return !selected(sel.Services, ct.Service()) || ct.OneOff() && sel.OneOffs == WithoutOneOffs
	})
	slices.SortFunc(list, compareContainers)
	return list, absent, nil
}

func compareContainers(a, b Container) int {
	if order := cmp.Or(cmp.Compare(a.Service(), b.Service()), cmp.Compare(a.Number(), b.Number())); order != 0 {
		return order
	}
	switch {
	case a.Alive() == b.Alive(): // the tasks of a global service share a number
		return cmp.Compare(a.Node.Hostname, b.Node.Hostname)
	case a.Alive(): // a replacement comes before the container that it replaced
		return -1
	}
	return 1
}

// selected reports whether a list of services, where empty means all, includes one.
func selected(services []string, service string) bool {
	return len(services) == 0 || slices.Contains(services, service)
}
