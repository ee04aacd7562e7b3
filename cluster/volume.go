package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dhow-project/dhow/cluster/binding"
	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// VolumeNode returns the node that a volume is bound to, or "".
func (m *Manager) VolumeNode(name string) string {
	if v := m.store.Snapshot().Volume(name); v != nil {
		return v.Node
	}
	return ""
}

// VolumeLost reports whether the node that a volume is bound to has lost it.
func (m *Manager) VolumeLost(name string) bool {
	v := m.store.Snapshot().Volume(name)
	return v != nil && v.Lost
}

// VolumeCopies lists the copies of a volume on all nodes, including those that are
// down. An empty name lists all volumes.
func (m *Manager) VolumeCopies(name string) []stack.VolumeCopy {
	return binding.List(m.store.Snapshot(), name)
}

// AdoptVolume binds a volume to the copy on a node. Tasks on another copy move there.
func (m *Manager) AdoptVolume(ctx context.Context, name, node string) error {
	err := m.write.update(ctx, func(snap *state.Snapshot) ([]state.Change, error) {
		if snap.Format() < binding.Format {
			return nil, fmt.Errorf("a manager runs an older release; upgrade it first: %w", runtime.ErrConflict)
		}
		if snap.VolumeCopy(name, node) == nil {
			return nil, fmt.Errorf("node %s has no such volume; find it with `dhow volume ls` and pass --node: %w", hostname(snap, node), runtime.ErrNotFound)
		}
		v := state.Volume{Name: name, Created: wallclock.Now().UnixNano()}
		if old := snap.Volume(name); old != nil {
			v = *old
		}
		if wasRestored(&v) { // the user's choice overrides earlier restores
			v.Labels = maps.Clone(v.Labels)
			v.Labels[restoredLabel], v.Superseded = "", nil
		}
		return []state.Change{{Volume: binding.To(snap, v, node)}}, nil
	})
	if err != nil {
		return fmt.Errorf("adopt volume %s: %w", name, err)
	}
	m.log.Info("volume adopted", "volume", name, "node", node)
	return nil
}

// BindVolume records that a volume was restored or imported on a node, so that its
// users run there from now on. made says that this created the volume. A binding to
// another live node that has the volume stays; with made, that is runtime.ErrConflict.
func (m *Manager) BindVolume(ctx context.Context, name, node string, made bool) error {
	if err := m.awaitContent(ctx, name, node); err != nil {
		return fmt.Errorf("bind volume %s: %w", name, err)
	}
	if err := m.write.Lock(ctx); err != nil {
		return fmt.Errorf("bind volume %s: %w", name, err)
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	rec := snap.Volume(name)
	next := state.Volume{Name: name}
	switch {
	case snap.Node(node) == nil:
		return fmt.Errorf("bind volume %s: node %s: %w", name, node, runtime.ErrNotFound)
	case rec == nil && !made, rec != nil && rec.Node == node && !rec.Lost:
		return nil // an unbound volume may exist on every node
	case rec != nil && !rec.Lost && m.hasVolume(snap, rec.Node, name):
		if !made {
			return nil
		}
		return fmt.Errorf("volume %s is on node %s, where services use it: %w", name, hostname(snap, rec.Node), runtime.ErrConflict)
	case rec != nil:
		next = *rec
		next.Labels = maps.Clone(rec.Labels)
	}
	if next.Labels == nil {
		next.Labels = map[string]string{}
	}
	unidentified := next.Node
	if next.ID != "" {
		unidentified = ""
	}
	next.Labels[restoredLabel] = holdersBefore(next.Labels[restoredLabel], unidentified, node)
	next.Created = wallclock.Now().UnixNano()
	if _, err := m.write.Propose(ctx, []state.Change{{Volume: binding.Replace(snap, next, node)}}); err != nil {
		return fmt.Errorf("bind volume %s: %w", name, err)
	}
	m.log.Info("volume has its content from a backup or an archive, and belongs to this node now", "volume", name, "node", node, "before", next.Node)
	return nil
}

// awaitContent waits until an unbound copy that was just filled no longer counts as
// blank. Until then the scheduler could choose an empty copy instead.
func (m *Manager) awaitContent(ctx context.Context, name, node string) error {
	for {
		changed, snap := m.store.Changed(), m.store.Snapshot()
		if c := snap.VolumeCopy(name, node); c == nil || !c.Blank || snap.Volume(name) != nil {
			return nil
		}
		if !wait(ctx, changed, time.Time{}) {
			return ctx.Err()
		}
	}
}

// ClaimVolume binds a volume that a node is about to create for a standalone
// container. Services that use it then run on that node, and wait while it is down. A
// binding to another node is runtime.ErrConflict.
func (m *Manager) ClaimVolume(ctx context.Context, name, node string) error {
	if err := m.write.Lock(ctx); err != nil {
		return fmt.Errorf("claim volume %s: %w", name, err)
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	switch rec := snap.Volume(name); {
	case rec != nil && rec.Node == node:
		return nil
	case rec != nil:
		return fmt.Errorf("volume %s is on node %s: type this there: %w", name, hostname(snap, rec.Node), runtime.ErrConflict)
	case snap.Node(node) == nil:
		return fmt.Errorf("claim volume %s: node %s: %w", name, node, runtime.ErrNotFound)
	}
	if _, err := m.write.Propose(ctx, []state.Change{{Volume: &state.Volume{Name: name, Node: node, Created: wallclock.Now().UnixNano()}}}); err != nil {
		return fmt.Errorf("claim volume %s: %w", name, err)
	}
	return nil
}

// hasVolume reports whether a node is up and has a volume, as far as is known.
func (m *Manager) hasVolume(snap *state.Snapshot, node, name string) bool {
	n := snap.Node(node)
	if n == nil || n.Down {
		return false
	}
	if m.cfg.Inventory == nil {
		return true
	}
	_, volumes, version := m.cfg.Inventory.Inventory(node)
	return version == 0 || slices.Contains(volumes, name)
}

func hostname(snap *state.Snapshot, node string) string {
	if n := snap.Node(node); n != nil && n.Hostname != "" {
		return n.Hostname
	}
	return node
}

// AwaitVolume returns when the managers have stored that a node has a volume. While one
// of them runs an older release, only the leader knows it.
func (m *Manager) AwaitVolume(ctx context.Context, name, node string) error {
	for m.cfg.Inventory != nil {
		reported, stored := m.cfg.Inventory.Changed(), m.store.Changed()
		snap := m.store.Snapshot()
		_, volumes, _ := m.cfg.Inventory.Inventory(node)
		if slices.Contains(volumes, name) && (snap.Format() < binding.Format || snap.VolumeCopy(name, node) != nil) {
			break
		}
		if !waitFor(ctx, reported, stored, time.Time{}) {
			return fmt.Errorf("hear from node %s of volume %s: %w", node, name, ctx.Err())
		}
	}
	return nil
}

// restoredLabel marks the record of a restored or imported volume. Its value lists the
// nodes that held the volume before and reported no ID for it, separated by commas.
const restoredLabel = "dhow.restored"

// holdersBefore adds node to a list of previous holders and removes now, the new
// holder.
func holdersBefore(list, node, now string) string {
	before := slices.DeleteFunc(append(strings.Split(list, ","), node), func(id string) bool { return id == "" || id == now })
	return strings.Join(before[max(0, len(before)-maxBefore):], ",")
}

// maxBefore bounds that list. A node that was lost so many restores ago will not
// return.
const maxBefore = 16

func wasRestored(v *state.Volume) bool {
	_, is := v.Labels[restoredLabel]
	return is
}

// restored lists the restored volumes with the nodes whose copy is stale. Where an
// older release reported no volume ID, these are the previous holders and, if one of
// them was removed, all nodes that joined since, because it may have rejoined.
func restored(snap *state.Snapshot) (out []dispatch.Restored) {
	for _, v := range snap.Volumes() {
		if !wasRestored(v) {
			continue
		}
		for _, c := range binding.Outdated(snap, v) {
			out = append(out, dispatch.Restored{Name: v.Name, Node: v.Node, Time: v.Created, Stale: []string{c.Node}, ID: c.ID})
		}
		r := dispatch.Restored{Name: v.Name, Node: v.Node, Time: v.Created}
		before := strings.Split(v.Labels[restoredLabel], ",")
		removed := slices.ContainsFunc(before, func(id string) bool { return id != "" && snap.Node(id) == nil })
		for _, n := range snap.Nodes() {
			if n.ID != v.Node && (slices.Contains(before, n.ID) || removed && n.Created > v.Created) {
				r.Stale = append(r.Stale, n.ID)
			}
		}
		if len(r.Stale) > 0 {
			out = append(out, r)
		}
	}
	return out
}

// ForgetVolume gives up a volume on one node, or on any if node is empty, after it was
// removed or its node was lost. The next task that uses it binds it again.
func (m *Manager) ForgetVolume(ctx context.Context, name, node string) error {
	m.awaitRemoval(ctx, name, node)
	var changes []state.Change
	err := m.write.update(ctx, func(snap *state.Snapshot) ([]state.Change, error) {
		changes = binding.Forget(snap, name, node)
		return changes, nil
	})
	if err != nil {
		return fmt.Errorf("forget volume %s: %w", name, err)
	}
	if len(changes) > 0 {
		m.log.Info("volume forgotten", "volume", name, "node", node)
	}
	return nil
}

// removalTimeout bounds awaitRemoval, because the volume may have been created again.
const removalTimeout = 2 * time.Second

// awaitRemoval waits until a live node has reported the removal of its copy. Until then
// the scheduler could choose that node over one that still has the volume.
func (m *Manager) awaitRemoval(ctx context.Context, name, node string) {
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	for {
		changed, snap := m.store.Changed(), m.store.Snapshot()
		if snap.VolumeCopy(name, node) == nil || snap.Node(node).Down || !snap.Cluster().Open || !wait(ctx, changed, time.Time{}) {
			return
		}
	}
}
