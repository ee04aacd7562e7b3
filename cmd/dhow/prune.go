package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
)

// pruneWhat is what `dhow system prune` takes beside containers and networks.
type pruneWhat struct {
	images  bool   // also those with a name
	volumes bool   // anonymous ones
	node    string // only there; "": on all nodes
}

// pruned is what went, and what did not.
type pruned struct {
	names []string
	space uint64
	errs  []error
}

// add takes what one request did; kind is what its names are of.
func (p *pruned) add(kind string, names []string, space uint64, err error) {
	for _, name := range names {
		p.names = append(p.names, strings.TrimSpace(kind+" "+name))
	}
	p.space, p.errs = p.space+space, append(p.errs, err)
}

// prune removes all it can on each node and reports every failure.
func (a *app) prune(ctx context.Context, c *client.Client, what pruneWhat) error {
	nodes := []api.Peer{{ID: what.node, Self: what.node == ""}}
	if what.node == "" {
		peers, err := c.Peers(ctx)
		if err == nil && len(peers) > 1 {
			nodes = peers
		}
	}
	var all pruned
	for _, n := range nodes { // before networks: what has ended is no user of one
		on := c
		if !n.Self {
			on = c.At(n.ID)
		}
		one := pruneNode(ctx, on, what)
		if err := errors.Join(one.errs...); what.node == "" && a.cluster.PeerLost(n, err) {
			one.errs = nil
		} else if err != nil && len(nodes) > 1 {
			one.errs = []error{fmt.Errorf("node %s: %w", n.Hostname, err)}
		}
		all.names, all.space, all.errs = append(all.names, one.names...), all.space+one.space, append(all.errs, one.errs...)
	}
	nw, err := c.PruneNetworks(ctx, nil)
	all.add("network", nw.NetworksDeleted, 0, err)
	return errors.Join(a.printPrune("", all.names, all.space), errors.Join(all.errs...))
}

// pruneNode removes what one node has for itself.
func pruneNode(ctx context.Context, c *client.Client, what pruneWhat) (out pruned) {
	ct, err := c.PruneContainers(ctx, client.Filters{"label!": {follow.LabelStack}})
	out.add("container", ct.ContainersDeleted, ct.SpaceReclaimed, err)
	if client.IsUnavailable(err) {
		return out
	}
	if what.volumes {
		v, err := c.PruneVolumes(ctx, false, nil)
		out.add("volume", v.VolumesDeleted, v.SpaceReclaimed, err)
	}
	img, err := c.PruneImages(ctx, what.images, nil)
	var names []string
	for _, d := range img.ImagesDeleted {
		names = append(names, strings.TrimSpace(d.Untagged+" "+d.Deleted))
	}
	out.add("image", names, img.SpaceReclaimed, err)
	b, err := c.PruneBuildCache(ctx, what.images)
	out.add("", cacheSteps(len(b.CachesDeleted)), b.SpaceReclaimed, err)
	return out
}

// cacheSteps counts what has gone from the build cache: its IDs say nothing to anybody.
func cacheSteps(n int) []string {
	switch n {
	case 0:
		return nil
	case 1:
		return []string{"1 step of the build cache"}
	}
	return []string{fmt.Sprintf("%d steps of the build cache", n)}
}
