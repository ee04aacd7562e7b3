package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// shiftsPerCommand keeps a command small enough to replicate within a heartbeat.
const shiftsPerCommand = 500

// followJumpLocked keeps running waits at their length after the leader's clock has
// jumped. If it is interrupted, the remaining waits end early or start over.
func (m *Manager) followJumpLocked(ctx context.Context, jump time.Duration) error {
	m.log.Warn("the clock has jumped", "by", jump.Round(time.Millisecond))
	for changes := range slices.Chunk(shiftWaits(m.store.Snapshot(), jump), shiftsPerCommand) {
		if _, err := m.write.Propose(ctx, changes); err != nil {
			return err
		}
	}
	return nil
}

// shiftWaits moves the times from which tasks count their drain, their restart delay,
// and the delay and monitor period of an update.
func shiftWaits(snap *state.Snapshot, jump time.Duration) (changes []state.Change) {
	shift := func(at int64) int64 {
		if at == 0 {
			return 0
		}
		return at + int64(jump)
	}
	snap.EachTask(func(t *stack.Task) bool {
		if t.Draining != 0 || t.Retry != 0 || t.Serving != 0 && inUpdate(snap, t) {
			moved := *t
			moved.Serving, moved.Draining, moved.Retry = shift(t.Serving), shift(t.Draining), shift(t.Retry)
			changes = append(changes, state.Change{Update: &moved})
		}
		return true
	})
	return changes
}

func inUpdate(snap *state.Snapshot, t *stack.Task) bool {
	s := snap.Service(t.Stack, t.Service)
	return s != nil && s.Update.Active()
}
