package daemon

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/cluster"
	member "github.com/dhow-project/dhow/cluster/node"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/agent"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/volumes"
)

// runAgent runs the tasks that a cluster has for this node.
func (n *node) runAgent(ctx context.Context, self, cluster string, source agent.Source) error {
	n.agentCluster.Store(&cluster)
	return agent.New(agent.Config{
		Node: self, Cluster: cluster, Source: source, Engine: n.guardedEngine(false), Images: n.images,
		Volumes: stackVolumes{n.volumes}, Events: n.bus, Log: n.cfg.Log.With("part", "agent"),
		Gate: n.cluster.StartGate(), Booting: n.cfg.booting,
	}).Run(ctx)
}

// dropTasks stops the containers of a cluster's tasks gracefully and removes them.
func (n *node) dropTasks(ctx context.Context, cluster string) error {
	list, err := n.engine.List(ctx, runtime.Filter{All: true, Labels: map[string]string{agent.LabelCluster: cluster}})
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, c := range list {
		g.Go(func() error {
			err := ignore(n.guardedEngine(true).Stop(ctx, c.ID, "", nil), runtime.ErrNotModified, runtime.ErrNotFound)
			if err == nil {
				err = ignore(n.engine.Remove(ctx, c.ID, runtime.RemoveOptions{Force: true}), runtime.ErrNotFound)
			}
			if err != nil {
				return fmt.Errorf("container %s: %w", c.Name, err)
			}
			return nil
		})
	}
	return g.Wait()
}

// inventory lists this node's images and volumes.
func (n *node) inventory() (images, volumes []string, err error) {
	list, err := n.images.List(context.Background())
	if err != nil {
		return nil, nil, err
	}
	for _, i := range list {
		bare := []string{i.ID, i.Manifest} // pinned images are looked up without a name
		for _, ref := range i.Digests {
			if _, digest, ok := strings.Cut(ref, "@"); ok {
				bare = append(bare, digest)
			}
		}
		images = append(append(append(images, bare...), i.Tags...), i.Digests...)
		if i.Rare {
			for _, d := range bare {
				images = append(images, member.Rare(d))
			}
		}
	}
	slices.Sort(images)
	names, err := volumeNames{n.volumes}.VolumeNames()
	return slices.Compact(images), slices.Sorted(maps.Keys(names)), err
}

// reportInventory updates the leader when this node's images or volumes change.
func (n *node) reportInventory(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return onEvents(ctx, n.bus, changesInventory, n.cluster.Refresh) })
	for {
		select {
		case <-ctx.Done():
			return g.Wait()
		case <-n.volumes.FirstUse():
			n.cluster.Refresh()
		}
	}
}

func changesInventory(e runtime.Event) bool { return e.Type == "image" || e.Type == "volume" }

// imagePeers implements image.Peers. The image store opens before the cluster, so it
// looks the cluster up on each call.
type imagePeers struct{ n *node }

func (p imagePeers) Peers(ctx context.Context, key string) []string {
	if p.n.cluster == nil {
		return nil
	}
	return p.n.cluster.Holders(ctx, key)
}
func (p imagePeers) Client(node string) *http.Client { return p.n.cluster.Client(node) }
func (p imagePeers) Name(node string) string         { return p.n.cluster.Name(node) }

// takeImage fetches an image from other nodes, because the leader wants a second copy.
func (n *node) takeImage(ctx context.Context, i cluster.StackImage) error {
	for _, key := range i.Keys() {
		if _, err := n.images.Image(ctx, key, i.Platform); err == nil {
			return nil
		}
	}
	_, err := n.images.Pull(ctx, i.Image, runtime.PullOptions{Platform: i.Platform, Digest: i.Digest, ImageID: i.ImageID, Anywhere: true, NoRegistry: true})
	return err
}

// stackVolumes implements agent.Volumes.
type stackVolumes struct{ m *volumes.Manager }

func (s stackVolumes) Ensure(ctx context.Context, v stack.Volume, id string) error {
	if err := s.m.Expect(v.Name, id); err != nil {
		return err
	}
	if v.External {
		if _, err := s.m.Inspect(ctx, v.Name); err != nil {
			return fmt.Errorf("external volume %s: %w", v.Name, err)
		}
		return nil
	}
	_, err := s.m.Create(ctx, volumes.Spec{Name: v.Name, Driver: v.Driver, Options: v.DriverOpts, Labels: v.Labels})
	return err
}

func (s stackVolumes) Discard(ctx context.Context, name string) error {
	v, err := s.m.Inspect(ctx, name)
	if err == nil && v.Anonymous {
		err = s.m.Remove(ctx, name, true)
	}
	var used *volumes.InUse
	if errors.As(err, &used) || errors.Is(err, runtime.ErrNotFound) {
		return nil
	}
	return err
}
