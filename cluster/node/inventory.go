package node

import (
	"context"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/dhow-project/dhow/cluster/dispatch"
)

// inventory is what this node has, and the nodes that call this manager.
type inventory struct {
	self   string // this node
	mu     sync.Mutex
	own    nodeInventory            // guarded by mu
	others map[string]nodeInventory // guarded by mu: of the others
	change chan struct{}            // guarded by mu; nil until somebody asks
}

// nodeInventory of one node; a new one of the same content has the same version.
type nodeInventory struct {
	images, volumes []string
	version         uint64
}

func inventoryOf(d *dispatch.Description) nodeInventory {
	return nodeInventory{d.Images, d.Volumes, digest(d)}
}

// Inventory fits loop.Inventory.
func (v *inventory) Inventory(node string) (images, volumes []string, version uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.others[node]
	if node == v.self {
		s = v.own
	}
	return s.images, s.volumes, s.version
}

// Changed is closed when a node is heard to have something else.
func (v *inventory) Changed() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.change == nil {
		v.change = make(chan struct{})
	}
	return v.change
}

// set takes what all other nodes have.
func (v *inventory) set(have map[string]nodeInventory) {
	v.mu.Lock()
	defer v.mu.Unlock()
	same := maps.EqualFunc(v.others, have, func(a, b nodeInventory) bool { return a.version == b.version })
	v.others = have
	v.notifyLocked(same)
}

// setOwn takes what this node has: a leader has no session with itself.
func (v *inventory) setOwn(s nodeInventory) {
	v.mu.Lock()
	defer v.mu.Unlock()
	same := v.own.version == s.version
	v.own = s
	v.notifyLocked(same)
}

func (v *inventory) notifyLocked(same bool) {
	if !same && v.change != nil {
		close(v.change)
		v.change = nil
	}
}

// holders are the nodes that have an image, by ID, digest or name.
func (v *inventory) holders(image string) (nodes []string) {
	image = strings.TrimPrefix(strings.TrimPrefix(image, "docker.io/"), "library/")
	v.mu.Lock()
	defer v.mu.Unlock()
	for node, s := range v.others {
		if slices.Contains(s.images, image) {
			nodes = append(nodes, node)
		}
	}
	if slices.Contains(v.own.images, image) {
		nodes = append(nodes, v.self)
	}
	slices.Sort(nodes)
	return nodes
}

// soleHolders are the images that one node alone has told to be rare, with that node.
// Only nodes that are up count; those that are lost are remembered.
func (v *inventory) soleHolders(up map[string]bool) map[string]string {
	v.mu.Lock()
	defer v.mu.Unlock()
	found, several := map[string]string{}, map[string]bool{}
	look := func(node string, s nodeInventory) {
		if !up[node] {
			return
		}
		i, _ := slices.BinarySearch(s.images, rarePrefix) // they are sorted
		for _, name := range s.images[i:] {
			digest, ok := strings.CutPrefix(name, rarePrefix)
			if !ok {
				break
			}
			_, known := found[digest]
			several[digest] = several[digest] || known
			found[digest] = node
		}
	}
	for node, s := range v.others {
		look(node, s)
	}
	look(v.self, v.own)
	maps.DeleteFunc(found, func(digest, _ string) bool { return several[digest] })
	return found
}

// follow keeps up with the sessions while this manager leads.
func (v *inventory) follow(ctx context.Context, s *dispatch.Server) error {
	for {
		changed := s.Changed()
		have := map[string]nodeInventory{}
		for node, c := range s.Sessions() {
			have[node] = inventoryOf(&c.Description)
		}
		delete(have, v.self)
		v.set(have)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

func digest(d *dispatch.Description) uint64 {
	h := fnv.New64a()
	for _, list := range [][]string{d.Images, d.Volumes} {
		for _, s := range list {
			h.Write([]byte(s)) // never fails
			h.Write([]byte{0})
		}
		h.Write([]byte{1})
	}
	return max(h.Sum64(), 1)
}
