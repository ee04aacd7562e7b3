package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/stack"
)

// containers lists the containers of services on all nodes, except those of `dhow run`.
func (a *app) containers(ctx context.Context, stackName string, services []string, stopped bool) ([]follow.Container, error) {
	return a.cluster.Containers(ctx, follow.Selector{Stack: stackName, Services: services, Stopped: stopped})
}

// vanished reports whether a request failed because its container has exited,
// was removed or lost its node after it was listed.
func (a *app) vanished(ct follow.Container, err error) bool {
	return client.IsConflict(err) || client.IsNotFound(err) || a.cluster.Lost(ct, err)
}

func (a *app) warnMissing(m api.Missing) {
	say(a.err, "warning: node %s is left out: %s\n", m.Hostname, m.Reason)
}

// choice says which container of a service a command is for.
type choice struct {
	index int    // 0: the first
	node  string // "": on any
}

// register adds --index and --node. first describes the default container.
func (w *choice) register(a *app, c *cobra.Command, first string) {
	c.Flags().IntVar(&w.index, "index", 0, "number of the container (default: "+first+")")
	c.Flags().StringVar(&w.node, "node", "", "the container on this `NODE`, of a service that runs on several")
	mustComplete(c.RegisterFlagCompletionFunc("node", a.completeNodes()))
}

// matches reports whether a replica on a node is chosen. --node takes a hostname or a prefix of an ID.
func (w choice) matches(number int, node api.NodeRef) bool {
	return (w.index == 0 || number == w.index) && (node.Hostname == w.node || strings.HasPrefix(node.ID, w.node))
}

func (w choice) String() (s string) {
	if w.index > 0 {
		s = fmt.Sprintf(" number %d", w.index)
	}
	return s + suffix(" on node ", w.node)
}

// oneContainer returns the chosen container of a service, or its first
// running one. With all it also considers stopped containers.
func (a *app) oneContainer(ctx context.Context, service string, which choice, all bool) (*client.Client, follow.Container, error) {
	c, name, services, err := a.target(ctx, []string{service})
	if err != nil {
		return nil, follow.Container{}, err
	}
	list, err := a.containers(ctx, name, services, all)
	if err != nil {
		return nil, follow.Container{}, err
	}
	for _, ct := range list {
		if which.matches(ct.Number(), ct.Node) {
			return c, ct, nil
		}
	}
	if err := a.outOfReach(ctx, c, name, service, which); err != nil {
		return nil, follow.Container{}, err
	}
	err = fmt.Errorf("service %s has no running container%s", service, which)
	return nil, follow.Container{}, hinted{err, "dhow ps --all " + service}
}

// outOfReach returns an error if the chosen container is on a node that does not answer.
func (a *app) outOfReach(ctx context.Context, c *client.Client, name, service string, which choice) error {
	st, err := c.Stack(ctx, name)
	if err != nil {
		return nil //nolint:nilerr // the caller reports that it found no container
	}
	for _, t := range st.Tasks {
		why, silent := a.cluster.Unlisted(t.Node)
		host := st.Nodes[t.Node].Hostname
		if !silent || t.Service != service || t.Desired != stack.DesiredRun || !which.matches(t.Slot, api.NodeRef{ID: t.Node, Hostname: host}) {
			continue
		}
		return hinted{fmt.Errorf("the container of service %s is on node %s, which is left out: %s", service, host, why), "dhow node ls"}
	}
	return nil
}
