package node

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/stack"
)

// progressPath is the route on which any node answers without a leader.
const progressPath = "/cluster/v1/progress"

const (
	maxAsked      = 16 // nodes per question, so that its cost does not grow with the cluster
	outageTimeout = 500 * time.Millisecond
)

// progress is what a node knows of the replicated state.
type progress struct {
	Index  uint64         `json:"index"`           // of the last update from a leader
	Outage cluster.Outage `json:"outage,omitzero"` // on a manager

	Generations map[string]uint64 `json:"generations,omitempty"` // on a manager
}

func (ms *membership) handleProgress(w http.ResponseWriter, _ *http.Request) {
	var p progress
	if c := ms.dispatchClient(); c != nil {
		p.Index = c.Index()
	}
	if m := ms.currentManager(); m != nil {
		p.Outage, p.Generations = m.Outage(), m.Generations()
	}
	writeResponse(w, p)
}

// askProgress asks the peers that match, concurrently. A node that is off or runs an
// older release yields the zero value.
func (ms *membership) askProgress(ctx context.Context, match func(stack.Peer) bool) []progress {
	var ids []string
	for _, p := range ms.peers() {
		if match(p) && len(ids) < maxAsked {
			ids = append(ids, p.ID)
		}
	}
	answers := make([]progress, len(ids))
	var calls sync.WaitGroup
	for i, id := range ids {
		calls.Go(func() { _ = post(ctx, ms.port.HTTPClient(id), "http://"+id+progressPath, struct{}{}, &answers[i]) })
	}
	calls.Wait()
	return answers
}

// witnessedIndex returns the highest index that this node or a worker has received.
func (ms *membership) witnessedIndex(ctx context.Context) uint64 {
	for opened := ms.n.Changed(); ms.dispatchClient() == nil; opened = ms.n.Changed() {
		select {
		case <-opened:
		case <-ctx.Done():
			return 0
		}
	}
	index := ms.dispatchClient().Index()
	for _, p := range ms.askProgress(ctx, func(p stack.Peer) bool { return !p.IsManager() && !p.Down }) {
		index = max(index, p.Index)
	}
	return index
}

// Outage explains why there is no leader. A worker asks the managers.
func (n *Node) Outage(ctx context.Context) cluster.Outage {
	ms := n.current()
	if m := ms.currentManager(); m != nil {
		return m.Outage()
	}
	ctx, cancel := context.WithTimeout(ctx, outageTimeout)
	defer cancel()
	for _, p := range ms.askProgress(ctx, stack.Peer.IsManager) {
		if p.Outage.Reason != "" {
			return p.Outage
		}
	}
	return cluster.Outage{}
}
