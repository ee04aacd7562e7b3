package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/dhow-project/dhow/cluster/binding"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Disks supplies the volume reports that the nodes have sent to this leader.
type Disks interface {
	// Disk returns a node's latest report, or nil. The pointer changes with the content.
	Disk(node string) *stack.Disk
	// Changed is closed when any report changes.
	Changed() <-chan struct{}
}

// diskRecorder stores the nodes' volume reports during one leader term. It runs before
// each round of placement, under the same write lock.
type diskRecorder struct {
	disks Disks
	write *writer
	log   *slog.Logger

	index   uint64                 // up to which the state was followed
	changed <-chan struct{}        // of disks; nil before the first run and after a failure
	stored  map[string]*stack.Disk // by live node
}

// maxDiskChanges bounds one command, which must replicate within a heartbeat.
const maxDiskChanges = 2000

// recordLocked stores the new reports, and moves the bindings of rejoined machines.
func (r *diskRecorder) recordLocked(ctx context.Context) error {
	if r.disks == nil || r.write.store.Snapshot().Format() < binding.Format {
		return nil
	}
	nodesChanged := r.followNodes()
	if !nodesChanged && !r.reportChanged() {
		return nil
	}
	r.changed = r.disks.Changed()
	snap := r.write.store.Snapshot()
	reports := r.newReports(snap)
	if !nodesChanged && len(reports) == 0 { // only images have changed
		return nil
	}
	err := r.propose(ctx, binding.Record(snap, reports))
	if err == nil {
		err = r.propose(ctx, binding.TakeOver(r.write.store.Snapshot()))
	}
	if err != nil {
		r.changed = nil
		return fmt.Errorf("store the volumes of nodes: %w", err)
	}
	return nil
}

// followNodes reports whether a node may have come or gone.
func (r *diskRecorder) followNodes() bool {
	touched, index, known := r.write.store.Since(r.index)
	r.index = index
	if !known || r.changed == nil { // a snapshot may have replaced the state
		r.stored = map[string]*stack.Disk{}
		return true
	}
	due := false
	for i := range touched {
		if t := &touched[i]; t.Table == state.TableNode && t.Life {
			delete(r.stored, t.Key)
			due = true
		}
	}
	return due
}

func (r *diskRecorder) reportChanged() bool {
	select {
	case <-r.changed:
		return true
	default:
		return false
	}
}

// newReports returns the reports of live nodes that it has not returned before.
func (r *diskRecorder) newReports(snap *state.Snapshot) map[string]*stack.Disk {
	reports := map[string]*stack.Disk{}
	for _, n := range snap.Nodes() {
		if disk := r.disks.Disk(n.ID); disk != nil && !n.Down && disk != r.stored[n.ID] {
			reports[n.ID], r.stored[n.ID] = disk, disk
		}
	}
	return reports
}

func (r *diskRecorder) propose(ctx context.Context, changes []state.Change) error {
	before := r.write.store.Snapshot()
	changes = append(binding.Rehome(before, changes), changes...) // first, because a moved binding leaves no trace
	for command := range slices.Chunk(changes, maxDiskChanges) {
		if _, err := r.write.Propose(ctx, command); err != nil {
			return err
		}
	}
	for _, c := range changes {
		switch v := c.Volume; {
		case v == nil:
		case v.Lost:
			r.log.Error("volume is missing from its node's disk", "volume", v.Name, "node", v.Node)
		case v.Node != before.Volume(v.Name).Node:
			r.log.Info("volume is back on a new node", "volume", v.Name, "node", v.Node, "before", before.Volume(v.Name).Node)
		}
	}
	return nil
}
