package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/dhow-project/dhow/cluster/consensus"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/internal/wallclock"
)

// writer serializes the commands of one manager. A caller holds the lock from taking
// its snapshot until its command is applied, so that no two commands build on the
// same state. Status reports need no lock, because nothing else writes their fields.
type writer struct {
	store *state.Store
	raft  *consensus.Log
	held  chan struct{} // capacity 1: a mutex whose waiters can give up
}

// Lock takes the write lock and waits until the local state is current. A new leader
// may not have applied all that its predecessor acknowledged, and a command whose
// client gave up may still be in flight. After an error the lock is not held.
func (w *writer) Lock(ctx context.Context) error {
	select {
	case w.held <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("the command before this one is not stored yet, as the leader's disk or the other managers are slow: %w", ctx.Err())
	}
	if err := w.raft.Settle(ctx); err != nil {
		w.Unlock()
		return leadership(err)
	}
	return nil
}

// lockLocal takes the write lock without consulting consensus, so it cannot fail.
func (w *writer) lockLocal() { w.held <- struct{}{} }

// Unlock releases the write lock.
func (w *writer) Unlock() { <-w.held }

// Propose stores changes as one command and returns its index. Without changes it
// returns the current index.
func (w *writer) Propose(ctx context.Context, changes []state.Change) (uint64, error) {
	if len(changes) == 0 {
		return w.store.Snapshot().Index(), nil
	}
	index, err := w.raft.Apply(ctx, state.Command{Time: wallclock.Now().UnixNano(), Changes: changes})
	return index, leadership(err)
}

// update calls decide under the write lock and stores the changes that it returns.
func (w *writer) update(ctx context.Context, decide func(*state.Snapshot) ([]state.Change, error)) error {
	if err := w.Lock(ctx); err != nil {
		return err
	}
	defer w.Unlock()
	return w.updateLocked(ctx, decide)
}

// updateLocked is update for a caller that holds the write lock.
func (w *writer) updateLocked(ctx context.Context, decide func(*state.Snapshot) ([]state.Change, error)) error {
	changes, err := decide(w.store.Snapshot())
	if err != nil {
		return err
	}
	_, err = w.Propose(ctx, changes)
	return err
}

// leadership translates the errors of consensus into ErrNotLeader and ErrLeaderLost.
func leadership(err error) error {
	switch {
	case errors.Is(err, consensus.ErrOutcomeUnknown) && durable.Full(err):
		return &fullError{err}
	case errors.Is(err, consensus.ErrOutcomeUnknown):
		return fmt.Errorf("%w: %w", ErrLeaderLost, err)
	case errors.Is(err, consensus.ErrNotLeader):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	return err
}

// fullError is an ErrLeaderLost caused by a full disk. Its message omits the change of
// leader, which is only a consequence.
type fullError struct{ err error }

func (e *fullError) Error() string { return e.err.Error() }

func (e *fullError) Unwrap() []error { return []error{ErrLeaderLost, e.err} }
