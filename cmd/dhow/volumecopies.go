package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/volume"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/stack"
)

func volumeAdoptCmd(a *app) *cobra.Command {
	var node string
	c := &cobra.Command{
		Use: "adopt VOLUME", Short: "Make services use one node's copy of a volume", Args: cobra.ExactArgs(1),
		Long: `Make services use one node's copy of a volume, when several nodes have a volume of that name
or the node that services wait for is gone.

Services that run on another copy move to this one. No data is copied or deleted, so adopting
the other copy goes back. "dhow volume ls" shows the size and last use of each copy.`,
		Example:           "  dhow volume adopt shop_db --node n3\n  dhow volume adopt shop_db               the copy on this node",
		ValidArgsFunction: a.completeNames(1, clusterVolumeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			if err := c.AdoptVolume(cmd.Context(), args[0], node); err != nil {
				return err
			}
			fmt.Fprintln(a.out, args[0])
			return nil
		},
	}
	nodeFlag(a, c, &node, "the node that has the copy (default: here)")
	return c
}

func clusterVolumeNames(ctx context.Context, c *client.Client) (names []string, err error) {
	copies, err := c.VolumeCopies(ctx)
	for _, v := range copies {
		names = append(names, v.Name)
	}
	return slices.Compact(names), err
}

// volumesCompared lists the volumes of all nodes, with what a user needs to choose
// among those of one name.
func (a *app) volumesCompared(c *client.Client, ctx context.Context, f client.Filters) ([]nodeVolume, error) {
	all, err := a.volumesOfAll(c, ctx, f)
	if err != nil || len(all) == 0 || all[0].nodeID == "" {
		return all, err
	}
	limited, cancel := context.WithTimeout(ctx, follow.AnswerTimeout)
	defer cancel()
	known, _ := c.VolumeCopies(limited) // without a leader, or with an older one, the notes are missing
	all = compareCopies(all, known)
	measureCopies(ctx, c, all)
	return all, ctx.Err()
}

// compareCopies marks the volumes that have a rival of the same name, and adds the
// rivals on nodes that are down.
func compareCopies(all []nodeVolume, known []api.VolumeCopy) []nodeVolume {
	count, index := map[string]int{}, map[[2]string]int{}
	for i, v := range all {
		if (stack.Volume{Labels: v.Labels, DriverOpts: v.Options}).OneNode() {
			count[v.Name]++
			index[[2]string{v.Name, v.nodeID}] = i
		}
	}
	for _, k := range known {
		switch i, listed := index[[2]string{k.Name, k.Node}]; {
		case k.PerNode:
			delete(count, k.Name)
		case listed:
			all[i].known = k
		case k.Down && count[k.Name] > 0:
			count[k.Name]++
			all = append(all, nodeVolume{Volume: volume.Volume{Name: k.Name, Driver: "local", Scope: "local"}, node: k.Hostname, nodeID: k.Node, known: k})
		}
	}
	for i := range all {
		all[i].duplicate = count[all[i].Name] > 1 || all[i].known.Spare
	}
	sortVolumes(all)
	return all
}

// measureTimeout bounds the wait for nodes that walk the files of their volumes.
const measureTimeout = 10 * time.Second

// measureCopies asks for the usage of the duplicates. It stays nil without an answer.
func measureCopies(ctx context.Context, c *client.Client, all []nodeVolume) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(16)
	for i := range all {
		if v := &all[i]; v.duplicate && !v.known.Down {
			g.Go(func() error {
				if u, err := c.At(v.nodeID).VolumeUsage(ctx, v.Name); err == nil {
					v.usage = &u
				}
				return nil
			})
		}
	}
	_ = g.Wait() // none fails
}

func (v *nodeVolume) size() string {
	if v.usage == nil {
		return ""
	}
	return units.HumanSize(float64(v.usage.Size))
}

func (v *nodeVolume) lastUsed() string {
	switch {
	case v.usage == nil:
		return ""
	case v.usage.Mounted:
		return "in use"
	}
	return units.HumanDuration(wallclock.Since(v.usage.LastUsed)) + " ago"
}

// copyNote tells a duplicate from its rivals.
func (v *nodeVolume) copyNote() string {
	note := "one of several"
	switch {
	case !v.duplicate:
		return ""
	case v.known.Active:
		note = "used by services"
	case v.known.Spare:
		note = "unused copy"
	}
	if v.known.Down {
		note += "; node is down"
	}
	if v.sharedHostname {
		note += "; node " + v.nodeID
	}
	return note
}

// offerUnusedCopies deals with the volumes of these names that `down -v` has left.
func (a *app) offerUnusedCopies(ctx context.Context, c *client.Client, names []string) error {
	if len(names) == 0 {
		return nil
	}
	left, err := a.volumesOfAll(c, ctx, client.Filters{"name": names})
	if err != nil {
		return err
	}
	left = slices.DeleteFunc(left, func(v nodeVolume) bool { return !slices.Contains(names, v.Name) })
	for i := range left {
		left[i].duplicate = true
	}
	measureCopies(ctx, c, left)
	for i := range left {
		if err := a.offerUnusedCopy(ctx, c, &left[i]); err != nil {
			return err
		}
	}
	return nil
}

// offerUnusedCopy removes a volume only if a user at a terminal agrees.
func (a *app) offerUnusedCopy(ctx context.Context, c *client.Client, v *nodeVolume) error {
	what := v.Name + " on " + cmp.Or(v.node, "this node")
	if v.usage != nil {
		what += fmt.Sprintf(" (%s, last use: %s)", v.size(), v.lastUsed())
	}
	err := errDeclined
	if _, tty := terminal(a.in); tty {
		err = a.confirm(ctx, "The stack did not use volume "+what+". It will be removed with its data.")
	}
	if errors.Is(err, errDeclined) {
		say(a.err, "note: volume %s stays: the stack did not use it, but the next up may; see dhow volume ls\n", what)
		return nil
	}
	if err == nil {
		err = c.At(cmp.Or(v.nodeID, "self")).RemoveVolume(ctx, v.Name, false)
	}
	if err == nil {
		say(a.err, "removed volume %s\n", what)
	}
	return err
}
