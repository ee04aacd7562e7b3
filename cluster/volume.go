package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
)

// VolumeNode returns the node that a volume is bound to, or "".
func (m *Manager) VolumeNode(name string) string {
	if v := m.store.Snapshot().Volume(name); v != nil {
		return v.Node
	}
	return ""
}

// BindVolume records that a volume was restored or imported on a node, so that its
// users run there from now on. made says that this created the volume. A binding to
// another live node that has the volume stays; with made, that is runtime.ErrConflict.
func (m *Manager) BindVolume(ctx context.Context, name, node string, made bool) error {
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
	case rec == nil && !made, rec != nil && rec.Node == node:
		return nil // an unbound volume may exist on every node
	case rec != nil && m.hasVolume(snap, rec.Node, name):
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
	next.Labels[restoredLabel] = holdersBefore(next.Labels[restoredLabel], next.Node, node)
	next.Node, next.Created = node, wallclock.Now().UnixNano()
	if _, err := m.write.Propose(ctx, []state.Change{{Volume: &next}}); err != nil {
		return fmt.Errorf("bind volume %s: %w", name, err)
	}
	m.log.Info("volume has its content from a backup or an archive, and belongs to this node now", "volume", name, "node", node, "before", next.Labels[restoredLabel])
	return nil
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

// AwaitVolume returns when this manager knows that a node has a volume.
func (m *Manager) AwaitVolume(ctx context.Context, name, node string) error {
	for m.cfg.Inventory != nil {
		changed := m.cfg.Inventory.Changed()
		if _, volumes, _ := m.cfg.Inventory.Inventory(node); slices.Contains(volumes, name) {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("hear from node %s of volume %s: %w", node, name, ctx.Err())
		}
	}
	return nil
}

// restoredLabel marks the record of a restored or imported volume. Its value lists the
// nodes that held the volume before, separated by commas.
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

// restored lists the restored volumes with the nodes whose copy is stale. These are
// the previous holders and, if one of them was removed, all nodes that joined since,
// because it may have rejoined under a new ID.
func restored(snap *state.Snapshot) (out []dispatch.Restored) {
	for _, v := range snap.Volumes() {
		if !wasRestored(v) {
			continue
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

// ForgetVolume drops a volume's binding, after the volume was removed or its node was
// lost. The next task that uses it binds it again.
func (m *Manager) ForgetVolume(ctx context.Context, name string) error {
	if err := m.write.Lock(ctx); err != nil {
		return fmt.Errorf("forget volume %s: %w", name, err)
	}
	defer m.write.Unlock()
	if m.store.Snapshot().Volume(name) == nil {
		return nil
	}
	if _, err := m.write.Propose(ctx, []state.Change{{Delete: &state.Key{Table: state.TableVolume, Name: name}}}); err != nil {
		return fmt.Errorf("forget volume %s: %w", name, err)
	}
	m.log.Info("volume is nowhere any more", "volume", name)
	return nil
}
