package node

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster"
)

// holdersPath answers which nodes have an image.
const holdersPath = "/cluster/v1/holders"

// maxGuesses is how many nodes are asked for an image when it is not known who has it.
const maxGuesses = 8

// holders is a question for the nodes that have an image, and its answer.
type holders struct {
	Key   string   `json:"key,omitempty"`
	Nodes []string `json:"nodes,omitempty"`
}

// Holders lists nodes that may have an image: those of which the leader knows it
// first, then some others that are up.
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
		_ = ms.callLeader(limited, holdersPath, holders{Key: key}, &found) // without an answer some nodes are asked themselves
	}
	var known, guesses []string
	for _, p := range ms.peers() {
		switch {
		case p.Down:
		case slices.Contains(found.Nodes, p.ID):
			known = append(known, p.ID)
		case len(guesses) < maxGuesses: // an image that came a moment ago is not on the leader's list yet
			guesses = append(guesses, p.ID)
		}
	}
	return append(known, guesses...)
}

// wantedPath answers which images stacks have.
const wantedPath = "/cluster/v1/images-wanted"

// ImagesQuestion asks which images stacks have, in a version or revision that is kept.
type ImagesQuestion struct {
	Images map[string][]string `json:"images,omitempty"` // digests and names by ID
	Stacks []string            `json:"stacks,omitempty"` // of which it is asked whether they exist
}

// ImagesAnswer is the answer.
type ImagesAnswer struct {
	Wanted map[string]string `json:"wanted,omitempty"` // the stack by ID
	Stacks []string          `json:"stacks,omitempty"` // those that exist
}

// imagesPerRequest keeps a question below maxQuestion.
const imagesPerRequest = 1000

// ImagesWanted asks the manager that leads.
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

// Client speaks to a node's port.
func (n *Node) Client(node string) *http.Client { return n.current().port.HTTPClient(node) }

// Name is what people call a node.
func (n *Node) Name(node string) string {
	for _, p := range n.current().peers() {
		if p.ID == node && p.Hostname != "" {
			return p.Hostname
		}
	}
	return node
}

// Refresh tells the leader what this node has now.
func (n *Node) Refresh() { n.current().client.Refresh() }
