package consensus

import (
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/dhow-project/dhow/cluster/state"
)

// verify reads all of the log and the newest snapshot before raft does, which
// would panic on damage or pass over it. On the way it brings the store to the
// mark: what was applied once is committed, and need not wait for a leader to
// say so.
func (f *files) verify(m *fsm) error {
	snapIndex, err := f.restore(m)
	if err != nil {
		return err
	}
	first, err := f.guard.FirstIndex()
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	last, err := f.guard.LastIndex()
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	if last > 0 && first > snapIndex+1 {
		return fmt.Errorf("log begins at %d but the newest snapshot ends at %d: a snapshot is missing or damaged in %s", first, snapIndex, f.snapshotDir())
	}
	if end := max(last, snapIndex); end < f.mark.index {
		return fmt.Errorf("log ends at %d although %d was stored: its end is damaged, or the newest snapshot, in %s", end, f.mark.index, f.store.dir)
	}
	m.loaded = snapIndex
	if last > 0 && last < snapIndex {
		// A crash came between a snapshot from elsewhere and the removal of the
		// log that it replaces; behind the gap nothing could be stored.
		if err := f.guard.DeleteRange(first, last); err != nil {
			return fmt.Errorf("log: remove what the snapshot replaces: %w", err)
		}
		return nil
	}
	for i := first; i > 0 && i <= last; i++ {
		if err := f.verifyEntry(i, m, snapIndex); err != nil {
			return fmt.Errorf("log entry %d is damaged in %s: %w", i, f.store.dir, err)
		}
	}
	return nil
}

func (f *files) snapshotDir() string { return filepath.Join(f.store.dir, "snapshots") }

func (f *files) verifyEntry(index uint64, m *fsm, snapIndex uint64) error {
	var e raft.Log
	if err := f.guard.GetLog(index, &e); err != nil {
		return err
	}
	if e.Index != index {
		return fmt.Errorf("it says it is %d", e.Index)
	}
	if e.Type != raft.LogCommand {
		return nil
	}
	cmd, err := state.Decode(e.Data)
	if err != nil {
		return err
	}
	if index > snapIndex && index <= f.mark.index {
		_ = m.store.Apply(index, cmd) // a refused command was refused then too
		m.loaded = index
		m.applied.Store(index)
	}
	return nil
}

// restore gives the newest snapshot to the store and returns its index, 0 when there is none.
func (f *files) restore(m *fsm) (uint64, error) {
	metas, err := f.snaps.List()
	if err != nil {
		return 0, fmt.Errorf("snapshots: %w", err)
	}
	if len(metas) == 0 {
		return 0, nil
	}
	_, r, err := f.snaps.Open(metas[0].ID) // checks the checksum
	if err == nil {
		err = m.Restore(r)
	}
	if err != nil {
		return 0, fmt.Errorf("snapshot %s is damaged: %w", filepath.Join(f.snapshotDir(), metas[0].ID), err)
	}
	return metas[0].Index, nil
}
