package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/compose"
)

// thisNode is the node where the command is typed.
const thisNode = "self"

// filesOf are the nodes of the files that a one-off container mounts: the stack's
// for those of the project's directory, this one for what the command line adds.
func filesOf(ctx context.Context, c *client.Client, s stack.Stack, svc stack.Service, f runFlags) (homes []string, err error) {
	if slices.ContainsFunc(f.volumes, func(v string) bool { return strings.HasPrefix(v, "/") }) {
		homes = append(homes, thisNode)
	}
	s.Home = thisNode
	if s.HomeOf(&svc) == "" {
		return homes, nil
	}
	st, err := c.Stack(ctx, s.Name)
	switch {
	case client.IsNotFound(err):
		return append(homes, thisNode), nil
	case err != nil:
		return nil, err
	case st.Stack.Home == "" || st.Stack.WorkingDir != s.WorkingDir: // another copy of the project
		return append(homes, thisNode), nil
	}
	return append(homes, st.Stack.Home), nil
}

// placeRequest is what a one-off container mounts that not all nodes have.
func placeRequest(ctx context.Context, c *client.Client, s stack.Stack, svc stack.Service, spec stack.ContainerSpec, f runFlags) (api.PlaceRequest, error) {
	var r api.PlaceRequest
	for _, m := range spec.Mounts {
		if m.Type == stack.MountVolume && m.Source != "" {
			r.Mounts = append(r.Mounts, m)
		}
	}
	var err error
	r.Homes, err = filesOf(ctx, c, s, svc, f)
	return r, err
}

// ownVolumes marks the volumes of a global service: each node has its own.
func ownVolumes(svc stack.Service, spec *stack.ContainerSpec) {
	if svc.Mode != stack.Global && svc.Mode != stack.GlobalJob {
		return
	}
	for i, m := range spec.Mounts {
		if m.Type == stack.MountVolume && m.Source != "" {
			labels := map[string]string{stack.ScopeLabel: stack.ScopeNode}
			maps.Copy(labels, m.VolumeLabels)
			spec.Mounts[i].VolumeLabels = labels
		}
	}
}

// placeOf is where a container has to run, as what it needs is there.
func placeOf(ctx context.Context, c *client.Client, r api.PlaceRequest) (api.ContainerPlace, error) {
	if len(r.Mounts)+len(r.Homes)+len(r.Containers) == 0 {
		return api.ContainerPlace{}, nil
	}
	at, err := c.PlaceContainer(ctx, r)
	if client.IsNotFound(err) && strings.Contains(err.Error(), "page not found") {
		return api.ContainerPlace{}, nil // an older daemon runs it itself
	}
	return at, err
}

// joinServices replaces the services whose namespaces or volumes spec uses by
// containers of theirs, and returns these: running ones before others.
func (a *app) joinServices(ctx context.Context, stackName string, svc stack.Service, spec *stack.ContainerSpec) (ids []string, err error) {
	names := svc.Shares()
	if len(names) == 0 {
		return nil, nil
	}
	list, err := a.containers(ctx, stackName, names, true)
	if err != nil {
		return nil, err
	}
	byService, live := map[string]string{}, map[string]bool{}
	for _, ct := range list {
		if name := ct.Service(); byService[name] == "" || ct.Alive() && !live[name] {
			byService[name], live[name] = ct.ID, ct.Alive()
		}
	}
	if name := spec.JoinContainers(byService); name != "" {
		return nil, hinted{fmt.Errorf("service %s uses what service %s has, and that has no container", svc.Name, name), "dhow up -d " + name}
	}
	return slices.Sorted(maps.Values(byService)), nil
}

// atItsData is the client for the node where a one-off container has to run, which
// has its image then.
func (a *app) atItsData(ctx context.Context, c *client.Client, p *compose.Project, spec stack.ContainerSpec, needs api.PlaceRequest, f runFlags) (*client.Client, error) {
	at, err := placeOf(ctx, c, needs)
	if err != nil || at.Node == "" {
		return c, err
	}
	there := c.At(at.Node)
	f.images.build, f.images.noBuild = false, true // it was built where we are, which gives it away
	if err := a.ensureImages(ctx, there, p, []string{spec.Labels[follow.LabelService]}, f.images); err != nil {
		return nil, fmt.Errorf("node %s: %w", at.Hostname, err)
	}
	if len(spec.Ports) > 0 {
		a.warn([]string{fmt.Sprintf("its ports are published on node %s, where %s is", at.Hostname, at.Cause)})
	}
	return there, nil
}
