package node

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster"
)

// holdersPath asks the leader which nodes have an image.
const holdersPath = "/cluster/v1/holders"

// maxGuesses is how many nodes are tried beyond the known holders of an image.
const maxGuesses = 8

// holders is both the request and the response of holdersPath.
type holders struct {
	Key   string   `json:"key,omitempty"`
	Nodes []string `json:"nodes,omitempty"`
}

// Holders lists the nodes that may have an image: first the holders that the leader
// knows, then a few other live nodes.
func (n *Node) Holders(ctx context.Context, key string) []string {
	ms := n.current()
	if ms.record() == nil {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var found holders
	if m := ms.currentManager(); m != nil && m.Leading() {
		found.Nodes = ms.inventory.holders(key)
	} else {
		_ = ms.callLeader(limited, holdersPath, holders{Key: key}, &found) // on failure, fall back to guessing
	}
	var known, guesses []string
	for _, p := range ms.peers() {
		switch {
		case p.Down:
		case slices.Contains(found.Nodes, p.ID):
			known = append(known, p.ID)
		case len(guesses) < maxGuesses: // the leader's inventory may lag
			guesses = append(guesses, p.ID)
		}
	}
	return append(known, guesses...)
}

// wantedPath asks the leader which images the stacks use.
const wantedPath = "/cluster/v1/images-wanted"

// ImagesQuestion asks which images any stored version or revision of a stack uses.
type ImagesQuestion struct {
	Images map[string][]string `json:"images,omitempty"` // digests and names by ID
	Stacks []string            `json:"stacks,omitempty"` // stacks to check for existence
}

// ImagesAnswer is the response to an ImagesQuestion.
type ImagesAnswer struct {
	Wanted map[string]string `json:"wanted,omitempty"` // stack name by image ID
	Stacks []string          `json:"stacks,omitempty"` // those that exist
}

// imagesPerRequest keeps a request below maxBodySize.
const imagesPerRequest = 1000

// ImagesWanted asks the leader which of the images are still in use.
func (n *Node) ImagesWanted(ctx context.Context, req ImagesQuestion) (a ImagesAnswer, err error) {
	ms := n.current()
	a.Wanted = map[string]string{}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(req.Images)), imagesPerRequest) {
		part, got := ImagesQuestion{Images: map[string][]string{}, Stacks: req.Stacks}, ImagesAnswer{}
		for _, id := range ids {
			part.Images[id] = req.Images[id]
		}
		if m := ms.currentManager(); m != nil && m.Leading() {
			got, err = wantedImages(ctx, m, part)
		} else {
			err = ms.callLeaderOnce(ctx, wantedPath, part, &got)
		}
		if err != nil {
			return ImagesAnswer{}, err
		}
		maps.Copy(a.Wanted, got.Wanted)
		a.Stacks = got.Stacks
	}
	return a, nil
}

func wantedImages(ctx context.Context, m *cluster.Manager, req ImagesQuestion) (a ImagesAnswer, err error) {
	if a.Wanted, err = m.ImagesWanted(ctx, req.Images); err != nil {
		return a, err
	}
	for _, s := range req.Stacks {
		if m.HasStack(s) {
			a.Stacks = append(a.Stacks, s)
		}
	}
	return a, nil
}

// Client returns an HTTP client for a node's cluster port.
func (n *Node) Client(node string) *http.Client { return n.current().port.HTTPClient(node) }

// Name returns a node's hostname, or its ID if the hostname is unknown.
func (n *Node) Name(node string) string {
	for _, p := range n.current().peers() {
		if p.ID == node && p.Hostname != "" {
			return p.Hostname
		}
	}
	return node
}

// Refresh sends the node's current description to the leader.
func (n *Node) Refresh() { n.current().client.Refresh() }
