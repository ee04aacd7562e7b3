package daemon

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	member "github.com/dhow-project/dhow/cluster/node"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/image"
)

const (
	// imageGCDebounce delays a collection after a local image or container changes,
	// because one deployment makes many changes.
	imageGCDebounce = 3 * time.Second
	// imageGCInterval is the time between collections without a local change; a stack
	// can move on without this node. Each peer adds imageGCPerNode, because every node
	// queries the leader.
	imageGCInterval = 10 * time.Second
	imageGCPerNode  = 100 * time.Millisecond
	// imageGCTimeout bounds the wait for the leader.
	imageGCTimeout = 10 * time.Second
)

// runImageGC removes deployed images that no stored revision uses, until ctx ends.
func (n *node) runImageGC(ctx context.Context) error {
	changed := make(chan struct{}, 1)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.scheduleImageGC(ctx, changed) })
	g.Go(func() error {
		return onEvents(ctx, n.bus, changesImageUse, func() {
			select {
			case changed <- struct{}{}:
			default:
			}
		})
	})
	return g.Wait()
}

func changesImageUse(e runtime.Event) bool {
	return e.Type == "image" || e.Type == "container" && (e.Action == "create" || e.Action == "destroy")
}

// scheduleImageGC collects soon after a change, and periodically without one.
func (n *node) scheduleImageGC(ctx context.Context, changed <-chan struct{}) error {
	timer := time.NewTimer(imageGCDebounce)
	defer timer.Stop()
	scheduled := false // further changes must not postpone a scheduled collection
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			if !scheduled {
				scheduled = true
				timer.Reset(imageGCDebounce)
			}
		case <-timer.C:
			n.collectImages(ctx)
			scheduled = false
			timer.Reset(imageGCInterval + rand.N(imageGCInterval/4) + time.Duration(len(n.cluster.Peers()))*imageGCPerNode)
		}
	}
}

func (n *node) collectImages(ctx context.Context) {
	gone, err := n.images.ClearOutdated(ctx)
	if len(gone.Deleted) > 0 {
		n.cfg.Log.Info("images of earlier deployments removed", "names", gone.Untagged, "bytes", gone.Reclaimed)
	}
	if err != nil && ctx.Err() == nil {
		n.cfg.Log.Debug("images of earlier deployments stay for now", "error", err)
	}
}

// stacksOfImages implements image.Config.Stacks.
func (n *node) stacksOfImages(ctx context.Context, q image.StackQuestion) (image.StackAnswer, error) {
	if n.cluster == nil {
		return image.StackAnswer{}, errors.Join(errors.New("the cluster is not opened yet"), runtime.ErrUnavailable)
	}
	ctx, cancel := context.WithTimeout(ctx, imageGCTimeout)
	defer cancel()
	a, err := n.cluster.ImagesWanted(ctx, member.ImagesQuestion(q))
	return image.StackAnswer(a), err
}
