package binding

import (
	"fmt"
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
)

// Obstacle says why no task may use a volume until a user acts, or returns "".
// candidates are those of an unbound volume on which the task may run.
func Obstacle(snap *state.Snapshot, name string, candidates []string) string {
	if v := snap.Volume(name); v != nil && v.Lost {
		return fmt.Sprintf("volume %s is missing from the disk of %s; %s", name, nodeRef(snap, v.Node), Remedy(snap, name, nil))
	}
	rivals := 0
	for _, node := range candidates {
		if c := snap.VolumeCopy(name, node); c != nil && !c.Blank && !c.Shared {
			rivals++
		}
	}
	if rivals < 2 || perNodeVolumes(snap)[name] {
		return ""
	}
	return fmt.Sprintf("volume %s has data on %d nodes; compare them in `dhow volume ls`, and choose with `dhow volume adopt %[1]s --node NODE`",
		name, rivals)
}

// Remedy says what to do about a volume that is out of reach, or returns "". It suggests
// a removal only if no copy is known that the command could delete.
func Remedy(snap *state.Snapshot, name string, candidates []string) string {
	v := snap.Volume(name)
	if v == nil && len(candidates) == 1 {
		v = &state.Volume{Node: candidates[0]}
	}
	var best string
	switch {
	case v == nil:
		return ""
	case snap.Node(v.Node) == nil:
		best = "join its machine again"
	case v.Lost:
		best = "mount the disk and restart the daemon"
	case !isUp(snap, v.Node):
		best = "start " + nodeRef(snap, v.Node)
	default:
		return ""
	}
	copies := snap.VolumeCopies(name)
	if i := slices.IndexFunc(copies, func(c *state.VolumeCopy) bool { return isUp(snap, c.Node) }); i >= 0 {
		return fmt.Sprintf("%s, or check the other copy in `dhow volume ls` and use it with `dhow volume adopt %s --node %s`", best, name, nodeRef(snap, copies[i].Node))
	}
	remedy := fmt.Sprintf("%s, or run `dhow volume restore --from REPO %s`", best, name)
	if len(copies) == 0 && v.ID != "" {
		remedy += fmt.Sprintf("; if the data is gone, `dhow volume rm --force %s` starts empty", name)
	}
	return remedy
}

// nodeRef returns a node's host name, or its ID if that name is not unique.
func nodeRef(snap *state.Snapshot, id string) string {
	if n := snap.Node(id); n != nil && n.Hostname != "" && len(snap.FindNodes(n.Hostname)) == 1 {
		return n.Hostname
	}
	return id
}
