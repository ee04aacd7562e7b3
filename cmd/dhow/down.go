package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/compose"
)

type downFlags struct {
	volumes, removeOrphans bool
	rmi                    string
	grace                  seconds
}

func downCmd(a *app) *cobra.Command {
	var f downFlags
	c := &cobra.Command{
		Use:   "down [SERVICE...]",
		Short: "Stop and remove the stack; volumes stay unless -v",
		Long: `Stop and remove the stack's containers and networks, dependents first.

A network that other stacks or containers use stays, and a line says who; it goes with the last of
those stacks.

Volumes stay: -v removes those that the stack declares and the anonymous ones of its containers,
never external ones or those that others use. If another node has a volume of the same name that the
stack did not use, -v asks on a terminal and otherwise keeps it.`,
		Example: `  dhow down
  dhow down -v              and delete its volumes
  dhow -p shop down         without the file at hand`,
		ValidArgsFunction: a.completeServices,
		RunE:              func(cmd *cobra.Command, args []string) error { return a.down(cmd.Context(), f, args) },
	}
	fl := c.Flags()
	fl.BoolVarP(&f.volumes, "volumes", "v", false, "also remove the stack's volumes")
	fl.StringVar(&f.rmi, "rmi", "", "also remove images of services: `all`, or local: those built without a name")
	fl.BoolVar(&f.removeOrphans, "remove-orphans", false, "also remove services that the file no longer has (down of a whole stack does so anyway)")
	fl.VarP(&f.grace, "timeout", "t", "`seconds` that containers get to stop, over their own stop_grace_period")
	mustComplete(c.RegisterFlagCompletionFunc("rmi", cobra.FixedCompletions([]string{"all", "local"}, cobra.ShellCompDirectiveNoFileComp)))
	return c
}

func (a *app) down(ctx context.Context, f downFlags, services []string) error {
	if f.rmi != "" && f.rmi != "all" && f.rmi != "local" {
		return usagef("--rmi %s: use all or local", f.rmi)
	}
	name, err := a.stackName(ctx)
	if err != nil {
		return err
	}
	c, err := a.daemonClient(ctx)
	if err != nil {
		return err
	}
	if len(services) == 0 {
		if err := a.removeOneOffs(ctx, c, name, f); err != nil {
			return err
		}
	}
	st, err := c.Stack(ctx, name)
	if client.IsNotFound(err) {
		say(a.err, "stack %s does not run\n", name)
		if len(services) == 0 {
			if err := a.removeLeftNetworks(ctx, c, name); err != nil {
				return err
			}
		}
		if f.rmi != "" {
			if p, err := a.load(ctx, services...); err != nil {
				say(a.err, "note: without a stack only its file tells what was built for it: %v\n", err)
			} else if err := a.removeImages(ctx, c, f, api.StackStatus{Stack: p.Stack}, services); err != nil {
				return err
			}
		}
		return a.removeLeftVolumes(ctx, c, f, name, services)
	}
	if err != nil {
		return err
	}
	if len(services) > 0 {
		if services, err = a.services(ctx, c, name, services); err != nil {
			return err
		}
	}
	opt := client.RemoveOptions{Volumes: f.volumes, Services: services, Grace: f.grace.value()}
	if err := c.RemoveStack(ctx, name, opt); err != nil && !client.IsNotFound(err) {
		return err
	}
	if err := a.await(ctx, c, waitFor(api.GoalGone, name, services)); err != nil {
		return err
	}
	if len(services) == 0 {
		if err := a.reportKeptNetworks(ctx, c, st); err != nil {
			return err
		}
	}
	if f.volumes && len(services) == 0 {
		if err := a.removeVolumes(ctx, c, st); err != nil {
			return err
		}
	}
	return a.removeImages(ctx, c, f, st, services)
}

// removeOneOffs removes the containers of `dhow run`, which hold the stack's networks and volumes.
func (a *app) removeOneOffs(ctx context.Context, c *client.Client, name string, f downFlags) error {
	found, err := a.cluster.Containers(ctx, follow.Selector{Stack: name, Stopped: true, OneOffs: follow.OnlyOneOffs})
	if err != nil {
		return err
	}
	g, gctx := errgroup.WithContext(ctx)
	for _, ct := range found {
		g.Go(func() error {
			if err := c.StopContainer(gctx, ct.ID, "", f.grace.value()); err != nil && !client.IsNotFound(err) {
				return err
			}
			err := c.RemoveContainer(gctx, ct.ID, runtime.RemoveOptions{Force: true, Volumes: f.volumes})
			if err != nil && !client.IsNotFound(err) {
				return err
			}
			say(a.err, "removed container %v\n", ct.Name())
			return nil
		})
	}
	return g.Wait()
}

// reportKeptNetworks names the networks that stay because others use them.
func (a *app) reportKeptNetworks(ctx context.Context, c *client.Client, st api.StackStatus) error {
	for _, key := range slices.Sorted(maps.Keys(st.Stack.Networks)) {
		v, err := c.NetworkView(ctx, st.Stack.Networks[key].Name)
		if client.IsNotFound(err) {
			continue
		}
		if err != nil {
			return err
		}
		if owner := v.Network.Stack; owner != st.Stack.Name { // mention another stack's network only if that stack is gone
			if owner == "" {
				continue
			}
			if _, err := c.Stack(ctx, owner); !client.IsNotFound(err) {
				continue
			}
		}
		if who, goes := a.networkUsers(v, st.Stack.Name); who != "" {
			say(a.err, "note: network %s stays: %s; %s\n", v.Network.Name, who, goes)
		}
	}
	return nil
}

// networkUsers describes the other users of a network, if any, and what will remove it.
func (a *app) networkUsers(v stack.NetworkView, besides string) (who, goes string) {
	switch n := len(v.Borrowers); n {
	case 0:
	case 1:
		return "stack " + v.Borrowers[0] + " uses it", "it goes with that stack"
	default:
		return "stacks " + strings.Join(v.Borrowers, ", ") + " use it", "it goes with the last of them"
	}
	var in []string
	for _, e := range v.Endpoints {
		if e.Owner() != besides {
			in = append(in, e.Name)
		}
	}
	if len(in) == 0 {
		return "", ""
	}
	return "in use by container " + strings.Join(in, ", "), "when they have gone, dhow network rm " + v.Network.Name + " removes it"
}

// removeLeftNetworks removes the networks that an earlier down had to keep.
func (a *app) removeLeftNetworks(ctx context.Context, c *client.Client, name string) error {
	err := c.RemoveStack(ctx, name, client.RemoveOptions{})
	switch {
	case client.IsNotFound(err):
		return nil
	case client.IsConflict(err):
		say(a.err, "note: %s\n", message(err))
		return nil
	case err == nil:
		say(a.err, "removed the networks that it had left\n")
	}
	return err
}

// removeVolumes removes the volumes that a stack declares, except external ones.
func (a *app) removeVolumes(ctx context.Context, c *client.Client, st api.StackStatus) error {
	var perNode, single []string
	for _, svc := range st.Stack.Services {
		perNode = append(perNode, st.Stack.PerNodeVolumes(&svc)...)
	}
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(st.Stack.Volumes)) {
		var err error
		v := st.Stack.Volumes[key]
		switch {
		case v.External:
			continue
		case !v.OneNode() || slices.Contains(perNode, v.Name):
			err = c.RemoveVolumeEverywhere(ctx, v.Name)
		default:
			if err = c.RemoveUsedVolume(ctx, v.Name); err == nil || client.IsNotFound(err) {
				single = append(single, v.Name)
			}
		}
		switch {
		case err == nil:
			say(a.err, "removed volume %v\n", v.Name)
		case client.IsConflict(err): // other containers use it, or its node is down
			say(a.err, "note: volume %s stays: %s\n", v.Name, message(err))
		case !client.IsNotFound(err):
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, a.offerUnusedCopies(ctx, c, single))...)
}

// removeLeftVolumes handles `down -v` after `down`. Only the file still lists the volumes then.
func (a *app) removeLeftVolumes(ctx context.Context, c *client.Client, f downFlags, name string, services []string) error {
	if !f.volumes || len(services) > 0 {
		return nil
	}
	p, err := a.load(ctx)
	if err != nil {
		return hinted{fmt.Errorf("which volumes stack %s had is not known without its file: %w", name, err), "dhow volume ls --filter label=" + follow.LabelStack + "=" + name}
	}
	if p.Stack.Name != name {
		return nil
	}
	return a.removeVolumes(ctx, c, api.StackStatus{Stack: p.Stack})
}

func (a *app) removeImages(ctx context.Context, c *client.Client, f downFlags, st api.StackStatus, services []string) error {
	if f.rmi == "" {
		return nil
	}
	chosen := map[string]bool{}
	for _, s := range services {
		chosen[s] = true
	}
	refs := map[string]bool{}
	for name, s := range st.Stack.Services {
		if (len(services) == 0 || chosen[name]) && (f.rmi == "all" || compose.IsBuildName(st.Stack.Name, s)) {
			refs[s.Container.Image] = true
		}
	}
	var errs []error
	for _, ref := range slices.Sorted(maps.Keys(refs)) {
		switch _, err := c.RemoveImage(ctx, ref, false, false); {
		case err == nil:
			say(a.err, "removed image %v\n", ref)
		case !client.IsNotFound(err):
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
