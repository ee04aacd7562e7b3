package binding

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Record returns the changes that store the reports of some nodes, given by node ID.
// Bindings come first, so that the caller may split the list into several commands.
func Record(snap *state.Snapshot, reports map[string]*stack.Disk) []state.Change {
	var bindings, copies []state.Change
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		copies = append(copies, recordCopies(snap, node, reports[node])...)
	}
	brought := map[string][]*state.VolumeCopy{}
	for _, change := range copies {
		if c := change.VolumeCopy; c != nil && snap.VolumeCopy(c.Name, c.Node) == nil {
			brought[c.Name] = append(brought[c.Name], c)
		}
	}
	for _, v := range snap.Volumes() {
		next := v
		if disk := reports[v.Node]; disk != nil {
			next = verify(*v, disk)
		} else if len(brought[v.Name]) > 0 && snap.Node(v.Node) == nil {
			next = inherit(v, brought[v.Name])
		}
		if next.Node != v.Node || next.ID != v.ID || next.Disk != v.Disk || next.Lost != v.Lost {
			bindings = append(bindings, state.Change{Volume: next})
		}
	}
	return append(bindings, copies...)
}

func recordCopies(snap *state.Snapshot, node string, disk *stack.Disk) (changes []state.Change) {
	for _, c := range snap.NodeVolumeCopies(node) {
		if _, has := disk.Volumes[c.Name]; !has {
			changes = append(changes, state.Change{Delete: c.Key()})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(disk.Volumes)) {
		v, old := disk.Volumes[name], snap.VolumeCopy(name, node)
		c := state.VolumeCopy{Name: name, Node: node, ID: v.ID, Disk: disk.ID, Blank: v.Blank, Shared: v.Shared}
		c.Spare = old != nil && old.Spare && old.ID == c.ID
		if old == nil || *old != c {
			changes = append(changes, state.Change{VolumeCopy: &c})
		}
	}
	return changes
}

// verify compares a binding with the report of its own node.
func verify(v state.Volume, disk *stack.Disk) *state.Volume {
	if disk.ID == "" || slices.Contains(disk.Removed, v.ID) { // an older release cannot tell a loss from a removal
		v.ID, v.Disk = "", ""
	}
	found, has := disk.Volumes[v.Name]
	if has && (v.ID == "" || found.ID == "" || found.ID == v.ID) {
		v.ID, v.Disk, v.Lost = cmp.Or(found.ID, v.ID), disk.ID, false
	} else {
		v.Lost = v.ID != ""
	}
	return &v
}

// inherit binds the volume of a removed node to the one node that now brings it along,
// on whatever hardware. A copy that was in the cluster before is a clone and does not
// count. A binding of an older release has no ID, so the name has to do.
func inherit(v *state.Volume, brought []*state.VolumeCopy) *state.Volume {
	heirs := slices.DeleteFunc(brought, func(c *state.VolumeCopy) bool {
		return slices.Contains(v.Superseded, c.ID) || v.ID != "" && c.ID != v.ID || v.ID == "" && c.Blank
	})
	if len(heirs) != 1 {
		return v
	}
	return toCopy(*v, heirs[0])
}

// TakeOver returns the changes for machines that are back under a new node ID. Such a
// machine has the same volumes on the same disk as a node that is down or removed. Its
// bindings move to the new node, and the old node's copies are dropped.
func TakeOver(snap *state.Snapshot) (changes []state.Change) {
	nodes := snap.Nodes()
	up := make(map[string]bool, len(nodes))
	var offline []*state.VolumeCopy
	for _, n := range nodes {
		up[n.ID] = !n.Down
		if n.Down {
			offline = append(offline, snap.NodeVolumeCopies(n.ID)...)
		}
	}
	orphans := slices.DeleteFunc(snap.Volumes(), func(v *state.Volume) bool { return up[v.Node] && !v.Lost })
	live := liveCopies(snap, up, orphans, offline)
	for _, v := range orphans {
		if c := live[[2]string{v.Disk, v.ID}]; c != nil && c.Name == v.Name {
			changes = append(changes, state.Change{Volume: toCopy(*v, c)})
		}
	}
	for _, c := range offline {
		if now := live[[2]string{c.Disk, c.ID}]; now != nil && now.Name == c.Name {
			changes = append(changes, state.Change{Delete: c.Key()})
		}
	}
	return changes
}

// liveCopies returns, by disk and volume ID, the copies that live nodes have on the disks
// of these bindings and copies.
func liveCopies(snap *state.Snapshot, up map[string]bool, orphans []*state.Volume, offline []*state.VolumeCopy) map[[2]string]*state.VolumeCopy {
	disks := map[string]bool{}
	for _, v := range orphans {
		disks[v.Disk] = true
	}
	for _, c := range offline {
		disks[c.Disk] = true
	}
	if len(disks) == 0 {
		return nil
	}
	live := map[[2]string]*state.VolumeCopy{}
	for _, c := range snap.AllVolumeCopies() {
		if disks[c.Disk] && c.ID != "" && up[c.Node] {
			live[[2]string{c.Disk, c.ID}] = c
		}
	}
	return live
}

// Rehome returns the changes that make stacks follow a machine to its new node ID, given
// the changes that move its bindings. Their relative host paths are on that machine too.
func Rehome(snap *state.Snapshot, moves []state.Change) (changes []state.Change) {
	successors := map[string]string{}
	for _, c := range moves {
		if c.Volume == nil {
			continue
		}
		if old := snap.Volume(c.Volume.Name); old.Disk != "" && old.Disk == c.Volume.Disk && !isUp(snap, old.Node) {
			successors[old.Node] = c.Volume.Node
		}
	}
	if len(successors) == 0 {
		return nil
	}
	for _, s := range snap.Stacks() {
		if node := successors[s.Spec.Home]; node != "" {
			moved := *s
			moved.Spec.Home = node
			changes = append(changes, state.Change{Stack: &moved})
		}
	}
	return changes
}
