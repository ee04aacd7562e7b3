package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/internal/wallclock"
)

// Evaluating the revisions of a large stack is expensive. followHistory therefore
// pauses for historyShare times the duration of a pass, and at least historyPause.
const (
	historyPause = 250 * time.Millisecond
	historyShare = 20
)

// followHistory stores the outcome of revisions that completed or were rolled back.
func (m *Manager) followHistory(ctx context.Context) error {
	for {
		changed, began, now := m.store.Changed(), time.Now(), wallclock.Read()
		ended, again := view.Outcomes(m.store.Snapshot(), now.Time)
		changes := make([]state.Change, len(ended))
		for i := range ended {
			changes[i].Outcome = &ended[i]
		}
		if _, err := m.write.Propose(ctx, changes); err != nil && ctx.Err() == nil {
			return fmt.Errorf("history: %w", err)
		}
		pause := max(historyPause, historyShare*time.Since(began))
		if !wait(ctx, changed, now.Monotonic(again)) || !wait(ctx, nil, time.Now().Add(pause)) {
			return ctx.Err()
		}
	}
}
