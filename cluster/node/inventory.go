package node

import (
	"context"
	"hash/fnv"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/stack"
)

// inventory tracks the images and volumes of this node and, on the leader, of every
// node with a session.
type inventory struct {
	self   string // this node
	mu     sync.Mutex
	own    nodeInventory            // guarded by mu
	others map[string]nodeInventory // guarded by mu
	change chan struct{}            // guarded by mu; created by Changed
}

// nodeInventory lists one node's images and volumes. The version is a content hash.
type nodeInventory struct {
	images, volumes []string
	version         uint64
	disk            *stack.Disk // never nil after a report
}

func inventoryOf(d *dispatch.Description) nodeInventory {
	disk := d.Disk
	if disk == nil { // an older release reports only names
		disk = &stack.Disk{Volumes: map[string]stack.DiskVolume{}}
		for _, name := range d.Volumes {
			if !anonymousName.MatchString(name) {
				disk.Volumes[name] = stack.DiskVolume{}
			}
		}
	}
	return nodeInventory{d.Images, d.Volumes, digest(d), disk}
}

var anonymousName = regexp.MustCompile(`^[0-9a-f]{64}$`)

// after returns s with the disk of old if that is equal, so that pointers can be compared.
func (s nodeInventory) after(old nodeInventory) nodeInventory {
	if a, b := s.disk, old.disk; a != b && a != nil && b != nil && a.ID == b.ID && maps.Equal(a.Volumes, b.Volumes) && slices.Equal(a.Removed, b.Removed) {
		s.disk = b
	}
	return s
}

func (s nodeInventory) same(o nodeInventory) bool { return s.version == o.version && s.disk == o.disk }

// Disk implements cluster.Disks.
func (v *inventory) Disk(node string) *stack.Disk {
	v.mu.Lock()
	defer v.mu.Unlock()
	if node == v.self {
		return v.own.disk
	}
	return v.others[node].disk
}

// Inventory implements loop.Inventory.
func (v *inventory) Inventory(node string) (images, volumes []string, version uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.others[node]
	if node == v.self {
		s = v.own
	}
	return s.images, s.volumes, s.version
}

// Changed returns a channel that is closed when any node's inventory changes.
func (v *inventory) Changed() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.change == nil {
		v.change = make(chan struct{})
	}
	return v.change
}

// set replaces the inventories of the other nodes.
func (v *inventory) set(have map[string]nodeInventory) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for node, s := range have {
		have[node] = s.after(v.others[node])
	}
	same := maps.EqualFunc(v.others, have, nodeInventory.same)
	v.others = have
	v.notifyLocked(same)
}

// setOwn replaces this node's inventory. It is kept apart from the sessions so that
// the scheduler knows it from the first moment of a leader term.
func (v *inventory) setOwn(s nodeInventory) {
	v.mu.Lock()
	defer v.mu.Unlock()
	s = s.after(v.own)
	same := v.own.same(s)
	v.own = s
	v.notifyLocked(same)
}

func (v *inventory) notifyLocked(same bool) {
	if !same && v.change != nil {
		close(v.change)
		v.change = nil
	}
}

// holders returns the nodes that have an image, given by ID, digest or name.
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

// soleHolders maps each rare image that exactly one live node has to that node. The
// inventory still includes failed nodes, so the caller says which are up.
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

// follow copies the inventories from the sessions while this manager leads.
func (v *inventory) follow(ctx context.Context, s *dispatch.Server) error {
	defer v.set(nil) // the next term must not mistake these for new reports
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
