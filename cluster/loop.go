package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/dhow-project/dhow/cluster/address"
	"github.com/dhow-project/dhow/cluster/loop"
	"github.com/dhow-project/dhow/internal/wallclock"
)

// reconcile runs rounds of reconciliation and scheduling until ctx ends.
func (m *Manager) reconcile(ctx context.Context) error {
	l := &timedLoop{Loop: loop.New(m.loopConfig(m.openAddresses())), last: wallclock.Read()}
	defer m.closeAddresses()
	disks := &diskRecorder{disks: m.cfg.Disks, write: m.write, log: m.log}
	backoff := time.Duration(0)
	for {
		changed, had := m.store.Changed(), m.inventoryChanged()
		next, err := m.round(ctx, l, disks)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if errors.Is(err, ErrNotLeader) { // ctx is about to end
			next, changed, had = time.Now().Add(deposedPause), nil, nil
		} else if err != nil {
			backoff = min(max(2*backoff, 50*time.Millisecond), 5*time.Second)
			m.log.Error("reconcile", "error", err, "retry", backoff)
			next, changed, had = time.Now().Add(backoff), nil, nil
		} else {
			backoff = 0
		}
		if !waitFor(ctx, changed, had, next) {
			return ctx.Err()
		}
	}
}

// inventoryChanged is closed when the images or volumes of a node change. It may be
// nil.
func (m *Manager) inventoryChanged() <-chan struct{} {
	if m.cfg.Inventory == nil {
		return nil
	}
	return m.cfg.Inventory.Changed()
}

func (m *Manager) loopConfig(allocator *address.Allocator) loop.Config {
	return loop.Config{
		Store: m.store, Propose: m.write.Propose, NewID: newID, Inventory: m.cfg.Inventory, LeaseEnded: m.leaseEnded, DrainGrace: m.cfg.DrainGrace,
		Allocator: allocator,
	}
}

// openAddresses starts a new address allocator for this term.
func (m *Manager) openAddresses() *address.Allocator {
	m.write.lockLocal()
	defer m.write.Unlock()
	m.addresses = address.New()
	return m.addresses
}

func (m *Manager) closeAddresses() {
	m.write.lockLocal()
	defer m.write.Unlock()
	m.addresses = nil
}

// timedLoop is the loop with the time of its last round.
type timedLoop struct {
	*loop.Loop
	last wallclock.Reading
}

// round runs one round of the loop under the write lock.
func (m *Manager) round(ctx context.Context, l *timedLoop, disks *diskRecorder) (time.Time, error) {
	if err := m.write.Lock(ctx); err != nil {
		return time.Time{}, err
	}
	defer m.write.Unlock()
	if err := disks.recordLocked(ctx); err != nil {
		return time.Time{}, err
	}
	now := wallclock.Read()
	jump := now.JumpSince(l.last)
	l.last = now
	if jump != 0 {
		m.addresses = address.New()
		l.Loop = loop.New(m.loopConfig(m.addresses)) // the old one's timers are dates
		if err := m.followJumpLocked(ctx, jump); err != nil {
			return time.Time{}, err
		}
	}
	next, err := l.Round(ctx, now.Time)
	return now.Monotonic(next), err
}

// wait blocks until changed is closed or the time at (zero: never). It returns false
// if ctx ends first.
func wait(ctx context.Context, changed <-chan struct{}, at time.Time) bool {
	return waitFor(ctx, changed, nil, at)
}

// leaseEnded reports whether a silent node has certainly stopped its exclusive tasks.
func (m *Manager) leaseEnded(node string) bool {
	n := m.store.Snapshot().Node(node)
	return n == nil || n.Fenced
}
