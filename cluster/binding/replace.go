package binding

import (
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
)

// maxSuperseded bounds state.Volume.Superseded. A copy that returns after more restores
// than this keeps its name, and services still do not use it.
const maxSuperseded = 16

// Replace is like To, for a volume that was restored on the node. The copy that v named
// before is outdated from now on.
func Replace(snap *state.Snapshot, v state.Volume, node string) *state.Volume {
	if v.ID != "" {
		v.Superseded = slices.Concat(v.Superseded[max(0, len(v.Superseded)+1-maxSuperseded):], []string{v.ID})
	}
	return To(snap, v, node)
}

// Outdated returns the copies that a restore has replaced. The bound disk is exempt
// under any node ID, because a restore into a clone leaves both with one volume ID.
func Outdated(snap *state.Snapshot, v *state.Volume) []*state.VolumeCopy {
	return slices.DeleteFunc(snap.VolumeCopies(v.Name), func(c *state.VolumeCopy) bool {
		return c.Node == v.Node || c.Disk == v.Disk || !slices.Contains(v.Superseded, c.ID)
	})
}

// Restore returns the changes that adapt a restored archive to today's disks, which the
// archive does not set back. matches maps archived nodes to current ones.
func Restore(archive, current *state.Snapshot, matches map[string]string) (changes []state.Change) {
	for _, v := range archive.Volumes() {
		if match := matches[v.Node]; match != "" && match != v.Node {
			moved := *v
			moved.Node = match
			changes = append(changes, state.Change{Volume: &moved})
		}
	}
	for _, v := range current.Volumes() {
		changes = append(changes, state.Change{Volume: v})
	}
	for _, c := range archive.AllVolumeCopies() {
		changes = append(changes, state.Change{Delete: c.Key()})
	}
	for _, c := range current.AllVolumeCopies() {
		changes = append(changes, state.Change{VolumeCopy: c})
	}
	return changes
}
