package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/cluster/state"
)

// Duty is work that only the leader does. It ends with ctx.
type Duty func(ctx context.Context) error

// Run does the leader's work while this manager leads, until ctx ends.
func (m *Manager) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.followSettings(ctx) })
	g.Go(func() error { return m.yieldIfDiverged(ctx) })
	g.Go(func() error { return m.leadEachTerm(ctx) })
	return g.Wait()
}

// followSettings applies the cluster's snapshot interval to this manager's log.
func (m *Manager) followSettings(ctx context.Context) error {
	for {
		changed := m.store.Changed()
		if c := m.store.Snapshot().Cluster(); c != nil {
			if err := m.raft.SetSnapshotThreshold(c.Settings.SnapshotInterval); err != nil {
				m.log.Error("snapshot interval", "commands", c.Settings.SnapshotInterval, "error", err)
			}
		}
		if !wait(ctx, changed, time.Time{}) {
			return ctx.Err()
		}
	}
}

func (m *Manager) leadEachTerm(ctx context.Context) error {
	for {
		changed := m.raft.LeaderChanged()
		if m.raft.Leading() {
			err := m.lead(ctx)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err != nil && !errors.Is(err, errDeposed) {
				if !errors.Is(err, ErrNotLeader) {
					m.log.Error("lead", "error", err)
				}
				if !wait(ctx, changed, time.Now().Add(deposedPause)) {
					return ctx.Err()
				}
			}
			continue
		}
		if !wait(ctx, changed, time.Time{}) {
			return ctx.Err()
		}
	}
}

// deposedPause is the wait before a retry after leadership was lost or could not be
// taken up.
const deposedPause = 100 * time.Millisecond

var errDeposed = errors.New("another manager leads")

// lead runs the leader's duties for one term, until leadership is lost or a duty
// fails. It first waits for everything that earlier leaders committed.
func (m *Manager) lead(ctx context.Context) error {
	if err := m.Verify(ctx); err != nil {
		return fmt.Errorf("begin to lead: %w", err)
	}
	m.formats.forget() // reports from an earlier term may be outdated
	if err := m.bootstrap(ctx); err != nil {
		return fmt.Errorf("begin to lead: %w", err)
	}
	if err := m.write.update(ctx, m.upgradeRecords); err != nil {
		return fmt.Errorf("begin to lead: %w", err)
	}
	if err := m.finishRecovery(ctx); err != nil {
		return fmt.Errorf("begin to lead: %w", err)
	}
	if err := m.write.update(ctx, m.vault.SealPlaintext); err != nil {
		return fmt.Errorf("begin to lead: %w", err)
	}
	m.log.Info("this node leads", "node", m.node)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.untilDeposed(ctx) })
	g.Go(func() error { return m.reconcile(ctx) })
	g.Go(func() error { return m.followRoles(ctx) })
	g.Go(func() error { return m.finishRotation(ctx) })
	g.Go(func() error { return m.followHistory(ctx) })
	g.Go(func() error { return m.followFormat(ctx) })
	if m.cfg.Liveness != nil {
		g.Go(func() error { return m.detectFailures(ctx) })
	}
	for _, duty := range m.cfg.Duties {
		g.Go(func() error { return duty(ctx) })
	}
	err := g.Wait()
	m.log.Info("this node leads no more", "node", m.node, "why", err)
	return err
}

func (m *Manager) untilDeposed(ctx context.Context) error {
	for {
		changed := m.raft.LeaderChanged()
		if !m.raft.Leading() {
			return errDeposed
		}
		if !wait(ctx, changed, time.Time{}) {
			return ctx.Err()
		}
	}
}

// follow calls step after every change of the state, and again at once while step
// reports more work. It retries errors with backoff.
func (m *Manager) follow(ctx context.Context, what string, step func(*state.Snapshot) (more bool, err error)) error {
	backoff := time.Duration(0)
	for {
		changed := m.store.Changed()
		more, err := step(m.store.Snapshot())
		var next time.Time
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			backoff = min(max(2*backoff, 100*time.Millisecond), 5*time.Second)
			m.log.Warn(what, "error", err, "retry", backoff)
			next = time.Now().Add(backoff)
		case more:
			backoff = 0
			next = time.Now()
		default:
			backoff = 0
		}
		if !wait(ctx, changed, next) {
			return ctx.Err()
		}
	}
}

// waitFor is like wait, with two channels.
func waitFor(ctx context.Context, a, b <-chan struct{}, at time.Time) bool {
	var timer <-chan time.Time
	if !at.IsZero() {
		t := time.NewTimer(time.Until(at))
		defer t.Stop()
		timer = t.C
	}
	select {
	case <-ctx.Done():
		return false
	case <-a:
	case <-b:
	case <-timer:
	}
	return true
}
