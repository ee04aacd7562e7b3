package state

import "strings"

// VolumeCopy records that a node has a named volume on its disk. It stays while the
// node is down and is deleted with the node. From format 3 on.
type VolumeCopy struct {
	Name   string `json:"name"`
	Node   string `json:"node"`
	ID     string `json:"id,omitempty"`     // stack.DiskVolume.ID
	Disk   string `json:"disk,omitempty"`   // stack.Disk.ID
	Blank  bool   `json:"blank,omitempty"`  // empty and unused
	Shared bool   `json:"shared,omitempty"` // stack.DiskVolume.Shared
	Spare  bool   `json:"spare,omitempty"`  // it outlived the copy that services used
}

// Key returns the key that deletes the record.
func (c *VolumeCopy) Key() *Key { return &Key{Table: TableVolumeCopy, Name: c.Node + "/" + c.Name} }

// VolumeCopy returns a node's copy of a volume, or nil.
func (s *Snapshot) VolumeCopy(name, node string) *VolumeCopy {
	return s.tables.copies.get(pair{name, node})
}

// VolumeCopies returns the copies of a volume, by node ID.
func (s *Snapshot) VolumeCopies(name string) (out []*VolumeCopy) {
	s.tables.copies.from(pair{name, ""}, func(c *VolumeCopy) bool {
		if c.Name == name {
			out = append(out, c)
		}
		return c.Name == name
	})
	return out
}

// AllVolumeCopies returns the copies of all volumes, by name and node ID.
func (s *Snapshot) AllVolumeCopies() []*VolumeCopy { return s.tables.copies.list() }

// NodeVolumeCopies returns the copies on a node, by name.
func (s *Snapshot) NodeVolumeCopies(node string) []*VolumeCopy { return s.tables.nodeCopies.list(node) }

func newNodeCopies() groups[string, string, VolumeCopy] {
	type ofNode = group[string, string, VolumeCopy]
	return groups[string, string, VolumeCopy]{
		tree:  tree[string, ofNode]{order: byString(func(g *ofNode) string { return g.key })},
		of:    func(c *VolumeCopy) (string, bool) { return c.Node, true },
		inner: byString(func(c *VolumeCopy) string { return c.Name }),
	}
}

// copyKey is the inverse of VolumeCopy.Key.
func copyKey(key string) pair {
	node, name, _ := strings.Cut(key, "/")
	return pair{name, node}
}

// CopiedVolume returns the volume name in the key of a VolumeCopy.
func CopiedVolume(key string) string { return copyKey(key).a }

func (t *tables) putCopy(e *edit, c *VolumeCopy) { t.nodeCopies.replace(e, t.copies.put(e, c), c) }

func (t *tables) removeCopy(e *edit, key pair) { t.nodeCopies.replace(e, t.copies.remove(e, key), nil) }
