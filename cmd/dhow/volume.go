package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/volume"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/internal/table"
)

func volumeCmd(a *app) *cobra.Command {
	c := group("volume", "Volumes: list, inspect, remove, back up, restore",
		"  dhow volume ls\n  dhow volume backup shop_db --to /backups\n  dhow volume restore --from /backups shop_db",
		volumeLsCmd(a), volumeInspectCmd(a), volumeCreateCmd(a), volumeRmCmd(a), volumeAdoptCmd(a), volumePruneCmd(a))
	c.AddCommand(backupCmds(a)...)
	return c
}

// volumeRow is a line of `dhow volume ls`, with docker's field names.
type volumeRow struct {
	Driver, Labels, Mountpoint, Name, Scope string

	Node string // hostname; "" for one node alone
	Note string // why it is there, when nobody made it, or which copy it is

	Size, LastUsed string `json:",omitempty"` // only of duplicates
}

// nodeVolume is a volume and its node.
type nodeVolume struct {
	volume.Volume
	node, nodeID   string // host name and ID; empty for one node alone
	sharedHostname bool   // another node has that host name

	duplicate bool             // it competes with another volume of its name
	known     api.VolumeCopy   // zero unless the managers were asked
	usage     *api.VolumeUsage // nil unless it was measured
}

// volumesOfAll lists the volumes of all nodes. Those that do not answer are left out, with a line that says so.
func (a *app) volumesOfAll(c *client.Client, ctx context.Context, f client.Filters) ([]nodeVolume, error) {
	peers, err := c.Peers(ctx)
	if err != nil || len(peers) < 2 { // a daemon without a part in clusters, or alone
		peers = []api.Peer{{Self: true}}
	}
	named := map[string]int{}
	for _, p := range peers {
		named[p.Hostname]++
	}
	var mu sync.Mutex
	var all []nodeVolume
	g, gctx := errgroup.WithContext(ctx)
	for _, p := range peers {
		g.Go(func() error {
			nctx, cancel := context.WithTimeout(gctx, follow.AnswerTimeout)
			defer cancel()
			list, err := volumesFrom(nctx, c, p, f)
			if gctx.Err() == nil && a.cluster.PeerLost(p, err) {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			for _, v := range list {
				all = append(all, nodeVolume{Volume: v, node: p.Hostname, nodeID: p.ID, sharedHostname: named[p.Hostname] > 1})
			}
			return err
		})
	}
	err = g.Wait()
	sortVolumes(all)
	return all, err
}

func sortVolumes(all []nodeVolume) {
	slices.SortFunc(all, func(x, y nodeVolume) int {
		return cmp.Or(strings.Compare(x.Name, y.Name), strings.Compare(x.node, y.node), strings.Compare(x.nodeID, y.nodeID))
	})
}

func volumesFrom(ctx context.Context, c *client.Client, p api.Peer, f client.Filters) ([]volume.Volume, error) {
	if p.Self {
		return c.Volumes(ctx, f)
	}
	return c.VolumesOf(ctx, p.ID, f)
}

func volumeLsCmd(a *app) *cobra.Command {
	return nounLsCmd(a, nounList[nodeVolume, volumeRow]{
		noun: "volume", filters: "dangling, driver, label, name", ofStack: "label=" + follow.LabelStack + "=shop", list: a.volumesCompared,
		row: func(v nodeVolume) volumeRow {
			return volumeRow{
				Driver: v.Driver, Labels: labelList(v.Labels), Mountpoint: v.Mountpoint, Name: v.Name, Scope: v.Scope, Node: v.node,
				Note: cmp.Or(noteOf(v.Volume), v.copyNote()), Size: v.size(), LastUsed: v.lastUsed(),
			}
		},
		node: func(r volumeRow) string { return r.Node },
		optional: []table.Column[volumeRow]{
			{Head: "SIZE", Value: func(r volumeRow) string { return r.Size }},
			{Head: "LAST USED", Value: func(r volumeRow) string { return r.LastUsed }},
			{Head: "NOTE", Value: func(r volumeRow) string { return r.Note }, Min: 20},
		},
		columns: []table.Column[volumeRow]{
			{Head: "NAME", Value: func(r volumeRow) string { return r.Name }, Min: 24},
			{Head: "DRIVER", Value: func(r volumeRow) string { return r.Driver }},
		},
	})
}

// noteOf explains a volume that dhow has given its name.
func noteOf(v volume.Volume) string {
	if name := v.Labels[api.SetAsideLabel]; name != "" {
		return "set aside: " + name + " was restored on another node"
	}
	return ""
}

// nodeFlag is for the node of a volume.
func nodeFlag(a *app, c *cobra.Command, node *string, usage string) {
	c.Flags().StringVar(node, "node", "", usage)
	mustComplete(c.RegisterFlagCompletionFunc("node", a.completeNodes()))
}

const whichNode = "the volume of this node, when several have one of the name"

func volumeInspectCmd(a *app) *cobra.Command {
	var node string
	c := inspectCmd(a, "volume", a.completeVolumes(-1), func(cmd *cobra.Command, c *client.Client, name string) (any, error) {
		return c.At(node).Volume(cmd.Context(), name)
	})
	nodeFlag(a, c, &node, whichNode)
	return c
}

func volumeCreateCmd(a *app) *cobra.Command {
	var req volume.CreateRequest
	var opts, labels map[string]string
	var node string
	c := &cobra.Command{
		Use: "create [NAME]", Short: "Create a volume", Args: cobra.MaximumNArgs(1),
		Example: "  dhow volume create data\n  dhow volume create -o type=tmpfs -o device=tmpfs -o o=size=64m scratch",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				req.Name = args[0]
			}
			req.DriverOpts, req.Labels = opts, labels
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			v, err := c.At(node).CreateVolume(cmd.Context(), req)
			if err != nil {
				return err
			}
			fmt.Fprintln(a.out, v.Name)
			return nil
		},
	}
	c.Flags().StringVarP(&req.Driver, "driver", "d", "local", "volume driver")
	c.Flags().StringToStringVarP(&opts, "opt", "o", nil, "option of the driver: KEY=VALUE")
	c.Flags().StringToStringVar(&labels, "label", nil, "KEY=VALUE")
	nodeFlag(a, c, &node, "make it on this node (default: here)")
	return c
}

func volumeRmCmd(a *app) *cobra.Command {
	var force bool
	var node string
	c := &cobra.Command{
		Use: "rm VOLUME...", Short: "Remove volumes that nothing uses, with their data", Args: cobra.MinimumNArgs(1),
		Aliases: []string{"remove"}, Example: "  dhow volume rm shop_cache\n  dhow volume rm --node n2 shop_cache     when several nodes have one", ValidArgsFunction: a.completeVolumes(-1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.removeEach(cmd, args, func(c *client.Client, name string) error { return c.At(node).RemoveVolume(cmd.Context(), name, force) })
		},
	}
	c.Flags().BoolVarP(&force, "force", "f", false, "ignore a missing volume, and forget one whose node is lost")
	nodeFlag(a, c, &node, whichNode)
	return c
}

func volumePruneCmd(a *app) *cobra.Command {
	var all, force bool
	var filter []string
	c := &cobra.Command{
		Use: "prune", Short: "Remove anonymous volumes that nothing uses", Args: cobra.NoArgs,
		Long:    "Remove anonymous volumes that nothing uses.\nNamed ones go only with --all: what they hold cannot be had back.",
		Example: "  dhow volume prune\n  dhow volume prune --all --filter label=scratch",
		RunE: func(cmd *cobra.Command, _ []string) error {
			f, err := parseFilters(filter)
			if err != nil {
				return err
			}
			if all && !force {
				if err := a.confirm(cmd.Context(), "All volumes that no container uses, also named ones, are removed with their data."); err != nil {
					return err
				}
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			rep, err := c.PruneVolumes(cmd.Context(), all, f)
			if err != nil && len(rep.VolumesDeleted) == 0 {
				return err
			}
			return errors.Join(a.printPrune("volume", rep.VolumesDeleted, rep.SpaceReclaimed), err)
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "also named volumes")
	c.Flags().BoolVarP(&force, "force", "f", false, "do not ask")
	c.Flags().StringArrayVar(&filter, "filter", nil, "label=KEY[=VALUE]")
	return c
}
