package binding

import (
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Format is the state format from which copies and their IDs are stored.
const Format = 3

// To returns v bound to a node. If the node has no copy yet, Record fills in the IDs
// when it reports one.
func To(snap *state.Snapshot, v state.Volume, node string) *state.Volume {
	if c := snap.VolumeCopy(v.Name, node); c != nil {
		return toCopy(v, c)
	}
	return toCopy(v, &state.VolumeCopy{Node: node})
}

func toCopy(v state.Volume, c *state.VolumeCopy) *state.Volume {
	v.Node, v.ID, v.Disk, v.Lost = c.Node, c.ID, c.Disk, false
	return &v
}

// Expected returns, by name, the IDs of those volumes that a node must already have.
func Expected(snap *state.Snapshot, node string, volumes []stack.Volume) (ids map[string]string) {
	for _, want := range volumes {
		if v := snap.Volume(want.Name); v != nil && v.Node == node && v.ID != "" {
			if ids == nil {
				ids = map[string]string{}
			}
			ids[v.Name] = v.ID
		}
	}
	return ids
}

// Forget gives up the copy of a volume on a node, and the binding if it names that
// node. Without a node it gives up the binding and all copies on nodes that are down.
// A live node reports its removals itself.
func Forget(snap *state.Snapshot, name, node string) (changes []state.Change) {
	v := snap.Volume(name)
	unbind := v != nil && (node == "" || node == v.Node)
	if unbind {
		changes = append(changes, state.Change{Delete: &state.Key{Table: state.TableVolume, Name: name}})
	}
	for _, c := range snap.VolumeCopies(name) {
		switch {
		case (node == "" || node == c.Node) && !isUp(snap, c.Node):
			changes = append(changes, state.Change{Delete: c.Key()})
		case unbind && !isActive(v, c):
			spare := *c
			spare.Spare = true
			changes = append(changes, state.Change{VolumeCopy: &spare})
		}
	}
	return changes
}

// Candidates returns the nodes that an unbound volume may be bound to, sorted. holders
// are the nodes whose last report lists the name, which may not be stored yet. A blank
// copy is a candidate only if all are blank.
func Candidates(snap *state.Snapshot, name string, holders []string) []string {
	nodes := slices.Clone(holders)
	if snap.Format() >= Format { // a user may have given up the copy of a node that is down
		nodes = slices.DeleteFunc(nodes, func(node string) bool { return !isUp(snap, node) })
	}
	for _, c := range snap.VolumeCopies(name) {
		nodes = append(nodes, c.Node)
	}
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	filled := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return isBlank(snap, name, node) })
	if len(filled) > 0 {
		return filled
	}
	return nodes
}

// List describes the copies of one volume, or of all if name is empty.
func List(snap *state.Snapshot, name string) []stack.VolumeCopy {
	copies := snap.VolumeCopies(name)
	if name == "" {
		copies = snap.AllVolumeCopies()
	}
	perNode := perNodeVolumes(snap)
	out := make([]stack.VolumeCopy, 0, len(copies))
	for _, c := range copies {
		v, n := snap.Volume(c.Name), snap.Node(c.Node)
		active := v != nil && isActive(v, c)
		out = append(out, stack.VolumeCopy{
			Name: c.Name, Node: c.Node, Hostname: n.Hostname, Down: n.Down,
			Active: active, Spare: !active && (v != nil || c.Spare), PerNode: perNode[c.Name],
		})
	}
	return out
}

// perNodeVolumes returns the names that some stack wants on each node.
func perNodeVolumes(snap *state.Snapshot) map[string]bool {
	perNode := map[string]bool{}
	for _, s := range snap.Stacks() {
		for _, sv := range snap.Services(s.Name) {
			for _, volume := range s.Spec.PerNodeVolumes(&sv.Spec) {
				perNode[volume] = true
			}
		}
	}
	return perNode
}

func isActive(v *state.Volume, c *state.VolumeCopy) bool { return v.Node == c.Node && !v.Lost }

func isUp(snap *state.Snapshot, node string) bool {
	n := snap.Node(node)
	return n != nil && !n.Down
}

func isBlank(snap *state.Snapshot, name, node string) bool {
	c := snap.VolumeCopy(name, node)
	return c != nil && c.Blank
}
