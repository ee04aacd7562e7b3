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

// An image that no registry has is lost with the only machine that has it. The
// manager that leads sees in what the nodes tell it which images of stacks are on
// one alone, and has another one take them. It keeps no list: whoever leads next
// sees the same.

// rarePrefix marks images that no registry has, as far as their node knows, in
// what it tells of its images.
const rarePrefix = "rare "

// Rare is how a node tells that it has an image which may be in no registry.
func Rare(digest string) string { return rarePrefix + digest }

const (
	copyRetryDelay    = 15 * time.Second // until a copy that failed is tried again
	copyScanInterval  = 5 * time.Second  // at least between two looks
	copyIdleFactor    = 20               // how much longer than a look a pause is: clusters can be large
	fetchPollInterval = 200 * time.Millisecond
)

// replicateImages has each image that no registry has on two nodes, while m leads.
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

// copyCallTimeout is how long a question for the copies of a stack's images takes at most.
const copyCallTimeout = 5 * time.Second

// CopyImages has each image of a stack that no registry has on two nodes. It takes
// a few seconds at most, and goes on when it is called again; done is false until then.
func (n *Node) CopyImages(ctx context.Context, stackName string) (done bool, err error) {
	return with(n, func(m *cluster.Manager) (bool, error) {
		if !m.Leading() {
			return false, cluster.ErrNotLeader
		}
		limited, cancel := context.WithTimeout(ctx, copyCallTimeout)
		defer cancel()
		ms := n.current()
		err := ms.copyUnreplicated(limited, m, m.StackImages(stackName))
		if limited.Err() != nil && ctx.Err() == nil {
			return false, nil
		}
		return err == nil, err
	})
}

// copyUnreplicated has other nodes take those of the images that are on one alone.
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

// isReplicated reports whether a second node has an image: one that has just begun to run
// it may not have told yet.
func (ms *membership) isReplicated(m *cluster.Manager, i cluster.StackImage, up map[string]bool) bool {
	nodes := m.RunningOn(i)
	for _, k := range i.Keys() {
		nodes = append(nodes, ms.inventory.holders(k)...)
	}
	slices.Sort(nodes)
	nodes = slices.DeleteFunc(slices.Compact(nodes), func(node string) bool { return !up[node] })
	return len(nodes) > 1
}

// liveNodes are the nodes that are, this one among them.
func (ms *membership) liveNodes() map[string]bool {
	up := map[string]bool{ms.node: true}
	for _, p := range ms.peers() {
		if !p.Down {
			up[p.ID] = true
		}
	}
	return up
}

// copyOne has the first other node take an image that can.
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
	return errors.Join(errs...) // nil: there is no other node, and nothing to wait for
}

// copyTargets are the nodes that may take an image, in an order that is the same each
// time, so that whoever asks again asks the same node, and another one for each image.
func (ms *membership) copyTargets(i cluster.StackImage, holder string) (ids []string) {
	for id := range ms.liveNodes() {
		if id != holder {
			ids = append(ids, id)
		}
	}
	rank := func(node string) uint64 {
		h := fnv.New64a()
		_, _ = io.WriteString(h, i.Image+i.Digest+node) // a hash takes all
		return h.Sum64()
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	return ids
}

// copyTo asks until a node has an image. That it was asked is forgotten when its
// daemon ends; the next question begins anew.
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

// fetchPath has a node take an image from the others. The answer comes at once.
const fetchPath = "/cluster/v1/take-image"

// fetchStatus is how that is getting on; the zero value is under way.
type fetchStatus struct {
	Has    bool   `json:"has,omitempty"`
	Failed string `json:"failed,omitempty"` // the next question begins again
}

// imageFetches are the images that this node is taking.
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

// fetchImage begins to take an image, or tells what has become of that.
func (ms *membership) fetchImage(i cluster.StackImage) fetchStatus {
	if ms.n.cfg.TakeImage == nil || strings.TrimSpace(i.Image) == "" {
		return fetchStatus{Failed: runtime.ErrInvalid.Error()}
	}
	ms.fetches.mu.Lock()
	defer ms.fetches.mu.Unlock()
	if t := ms.fetches.list[i]; t != nil {
		if t.Has || t.Failed != "" {
			delete(ms.fetches.list, i) // told once: the image may go again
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
		if t.Has = err == nil; err != nil {
			t.Failed = err.Error()
		}
		return nil
	})
	return fetchStatus{}
}

// fetchTimeout bounds the copying of one image.
const fetchTimeout = 30 * time.Minute
