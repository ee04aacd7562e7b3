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

// pruneWhat selects what `dhow system prune` removes besides containers and networks.
type pruneWhat struct {
	images  bool   // also those with a name
	volumes bool   // anonymous ones
	node    string // only there; "": on all nodes
}

// pruned collects the results and errors of prune requests.
type pruned struct {
	names []string
	space uint64
	errs  []error
}

// add records the result of one request. kind is the type of the named objects.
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
	for _, n := range nodes { // containers go first, so that they no longer hold networks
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

// pruneNode prunes the objects that are local to one node.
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

// cacheSteps counts the removed entries of the build cache, whose IDs mean nothing to a user.
func cacheSteps(n int) []string {
	switch n {
	case 0:
		return nil
	case 1:
		return []string{"1 step of the build cache"}
	}
	return []string{fmt.Sprintf("%d steps of the build cache", n)}
}
