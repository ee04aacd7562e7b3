package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/runtime"
)

// An image that is in no registry is lost if the only node that has it fails. The
// leader finds such images in the node inventories and asks a second node to fetch
// them. It stores nothing, because the next leader sees the same inventories.

// rarePrefix marks the inventory entries of images that may be in no registry.
const rarePrefix = "rare "

// Rare returns the inventory entry for an image that may be in no registry.
func Rare(digest string) string { return rarePrefix + digest }

const (
	copyRetryDelay    = 15 * time.Second // after a failed copy
	copyScanInterval  = 5 * time.Second  // minimum time between scans
	copyIdleFactor    = 20               // idle time per unit of scan time, for large clusters
	fetchPollInterval = 200 * time.Millisecond
)

// replicateImages keeps each image that is in no registry on two nodes while m leads.
func (ms *membership) replicateImages(ctx context.Context, m *cluster.Manager) error {
	for {
		changed, stored := ms.inventory.Changed(), m.Changed()
		start := time.Now()
		var again <-chan time.Time
		if up := ms.liveNodes(); len(up) > 1 && len(ms.inventory.soleHolders(up)) > 0 {
			list, err := m.KeptImages()
			if err == nil {
				err = ms.copyUnreplicated(ctx, m, list)
			}
			if err != nil && ctx.Err() == nil {
				ms.log.Warn("images that no registry has are on one node only", "error", err)
				again = time.After(copyRetryDelay)
				stored, changed = nil, nil
			}
		}
		if !sleep(ctx, max(copyScanInterval, copyIdleFactor*time.Since(start))) {
			return ctx.Err()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-stored:
		case <-again:
		}
	}
}

// copyCallTimeout bounds one call of CopyImages.
const copyCallTimeout = 5 * time.Second

// CopyImages copies a stack's images that are in no registry to a second node. It
// returns within a few seconds. Call it again until done is true.
func (n *Node) CopyImages(ctx context.Context, stackName string) (done bool, err error) {
	m := n.Manager()
	if m == nil {
		return false, ErrWorker
	}
	if !m.Leading() {
		return false, cluster.ErrNotLeader
	}
	limited, cancel := context.WithTimeout(ctx, copyCallTimeout)
	defer cancel()
	ms := n.current()
	err = ms.copyUnreplicated(limited, m, m.StackImages(stackName))
	if limited.Err() != nil && ctx.Err() == nil {
		return false, nil
	}
	return err == nil, err
}

// copyUnreplicated copies each listed image that only one live node has.
func (ms *membership) copyUnreplicated(ctx context.Context, m *cluster.Manager, list []cluster.StackImage) error {
	up := ms.liveNodes()
	soleHolders := ms.inventory.soleHolders(up)
	var errs []error
	for _, i := range list {
		holder := ""
		for _, k := range i.Keys() {
			if holder == "" {
				holder = soleHolders[k]
			}
		}
		if holder == "" || ms.isReplicated(m, i, up) {
			continue
		}
		if err := ms.copyOne(ctx, i, holder); err != nil {
			errs = append(errs, fmt.Errorf("image %s is on node %s only, and in no registry: %w", i.Image, ms.n.Name(holder), err))
		}
	}
	return errors.Join(errs...)
}

// isReplicated reports whether two live nodes have an image. Running tasks count as
// well, because a node's inventory may lag behind them.
func (ms *membership) isReplicated(m *cluster.Manager, i cluster.StackImage, up map[string]bool) bool {
	nodes := m.RunningOn(i)
	for _, k := range i.Keys() {
		nodes = append(nodes, ms.inventory.holders(k)...)
	}
	slices.Sort(nodes)
	nodes = slices.DeleteFunc(slices.Compact(nodes), func(node string) bool { return !up[node] })
	return len(nodes) > 1
}

// liveNodes returns the nodes that are up, including this one.
func (ms *membership) liveNodes() map[string]bool {
	up := map[string]bool{ms.node: true}
	for _, p := range ms.peers() {
		if !p.Down {
			up[p.ID] = true
		}
	}
	return up
}

// copyOne tries the other nodes in turn until one has fetched the image.
func (ms *membership) copyOne(ctx context.Context, i cluster.StackImage, holder string) error {
	var errs []error
	for _, id := range ms.copyTargets(i, holder) {
		err := ms.copyTo(ctx, id, i)
		if err == nil {
			ms.log.Info("image copied to a second node, as no registry has it", "image", i.Image, "from", holder, "to", id)
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		errs = append(errs, fmt.Errorf("node %s: %w", ms.n.Name(id), err))
	}
	return errors.Join(errs...) // nil if there is no other node
}

// copyTargets orders the candidate nodes by rendezvous hashing. A retry therefore
// asks the same node, and different images go to different nodes.
func (ms *membership) copyTargets(i cluster.StackImage, holder string) (ids []string) {
	for id := range ms.liveNodes() {
		if id != holder {
			ids = append(ids, id)
		}
	}
	rank := func(node string) uint64 {
		h := fnv.New64a()
		_, _ = io.WriteString(h, i.Image+i.Digest+node) // never fails
		return h.Sum64()
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	return ids
}

// copyTo polls a node until it has the image. If its daemon restarts, the next poll
// starts the fetch again.
func (ms *membership) copyTo(ctx context.Context, node string, i cluster.StackImage) error {
	for {
		var a fetchStatus
		if node == ms.node {
			a = ms.fetchImage(i)
		} else if err := post(ctx, ms.port.HTTPClient(node), "http://"+node+fetchPath, i, &a); err != nil {
			return err
		}
		switch {
		case a.Has:
			return nil
		case a.Failed != "":
			return errors.New(a.Failed)
		case !sleep(ctx, fetchPollInterval):
			return ctx.Err()
		}
	}
}

// fetchPath asks a node to fetch an image from its peers. The request does not block.
const fetchPath = "/cluster/v1/take-image"

// fetchStatus is the progress of a fetch. The zero value means in progress.
type fetchStatus struct {
	Has    bool   `json:"has,omitempty"`
	Failed string `json:"failed,omitempty"` // the next request starts a new fetch
}

// imageFetches tracks the fetches that run on this node.
type imageFetches struct {
	mu   sync.Mutex
	list map[cluster.StackImage]*fetchStatus // guarded by mu
}

func (ms *membership) handleFetch(w http.ResponseWriter, r *http.Request) {
	if p, ok := port.PeerOf(r); !ok || !ms.isManager(p) {
		writeError(w, http.StatusForbidden, errorResponse{Message: "only managers ask for this"})
		return
	}
	var i cluster.StackImage
	if readRequest(w, r, &i) {
		writeResponse(w, ms.fetchImage(i))
	}
}

// fetchImage starts a fetch, or returns the status of the one already started.
func (ms *membership) fetchImage(i cluster.StackImage) fetchStatus {
	if ms.n.cfg.TakeImage == nil || strings.TrimSpace(i.Image) == "" {
		return fetchStatus{Failed: runtime.ErrInvalid.Error()}
	}
	ms.fetches.mu.Lock()
	defer ms.fetches.mu.Unlock()
	if t := ms.fetches.list[i]; t != nil {
		if t.Has || t.Failed != "" {
			delete(ms.fetches.list, i) // report once: the image may be removed later
		}
		return *t
	}
	if ms.fetches.list == nil {
		ms.fetches.list = map[cluster.StackImage]*fetchStatus{}
	}
	ms.mu.Lock()
	group, ctx := ms.group, ms.ctx
	ms.mu.Unlock()
	if group == nil {
		return fetchStatus{Failed: "this node is starting"}
	}
	t := &fetchStatus{}
	ms.fetches.list[i] = t
	group.Go(func() error {
		ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
		defer cancel()
		err := ms.n.cfg.TakeImage(ctx, i)
		ms.fetches.mu.Lock()
		defer ms.fetches.mu.Unlock()
		t.Has = err == nil
		if err != nil {
			t.Failed = err.Error()
		}
		return nil
	})
	return fetchStatus{}
}

// fetchTimeout bounds the copying of one image.
const fetchTimeout = 30 * time.Minute
