package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/seal"
	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Leave makes this machine solo again. It removes the containers of the cluster's
// tasks and keeps their volumes.
func (n *Node) Leave(ctx context.Context, force bool) error {
	n.transitionMu.Lock()
	defer n.transitionMu.Unlock()
	ms := n.current()
	m := ms.record()
	if m == nil {
		return fmt.Errorf("this node is not part of a swarm: %w", cluster.ErrInSwarm)
	}
	if err := ms.mayLeave(ctx, m, force); err != nil {
		return err
	}
	if err := ms.updateRecord(func(m *memberRecord) { m.Leaving = true }); err != nil {
		return err
	}
	if err := ms.depart(ctx, force); err != nil && !force {
		err = fmt.Errorf("tell the cluster: %w; --force leaves without", err)
		return errors.Join(err, ms.updateRecord(func(m *memberRecord) { m.Leaving = false }))
	} else if err != nil {
		n.log.Warn("leave without a word to the others", "error", err)
	}
	return n.requestTransition(ctx, n.finishLeaving)
}

// verifyTimeout bounds the wait for current state where stale state is acceptable.
const verifyTimeout = 2 * time.Second

// mayLeave refuses to let a manager leave without force, because the cluster could
// lose its quorum or its state.
func (ms *membership) mayLeave(ctx context.Context, m *memberRecord, force bool) error {
	if m.Role != stack.RoleManager || m.Removed || force {
		return nil
	}
	if ms.standing() != confirmed { // the advice below would demote the original
		return fmt.Errorf("this machine has a copy of a manager's data, which leaving deletes; use --force if the cluster runs on other machines: %w", runtime.ErrConflict)
	}
	if mgr := ms.currentManager(); mgr != nil { // the other managers may have left a moment ago
		limited, cancel := context.WithTimeout(ctx, verifyTimeout)
		defer cancel()
		if err := mgr.Verify(limited); err != nil { // no quorum: word the refusal from stale state
			ms.log.Debug("who manages may be out of date", "error", err)
		}
	}
	if len(ms.managers()) == 1 {
		return fmt.Errorf("this node is the last manager: without it, all that the cluster knows is gone; keep a copy with `dhow swarm snapshot save FILE` before you use --force: %w", runtime.ErrConflict)
	}
	return fmt.Errorf("this node is a manager; `dhow node demote` it first, or use --force, which can leave the others without a majority: %w", runtime.ErrConflict)
}

// depart tells the leader that this node is leaving. It does nothing on the last
// manager or on a node that was already removed.
func (ms *membership) depart(ctx context.Context, force bool) error {
	timeout := requestTimeout
	if force {
		timeout = 3 * time.Second
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if ms.standing() != confirmed {
		ms.withdrawClaim(limited)
		return nil
	}
	if _, certified := ms.n.id.Self(); !certified || ms.record().Removed || len(ms.managers()) == 0 {
		return nil
	}
	if m := ms.currentManager(); m != nil {
		if len(ms.managers()) == 1 {
			return nil
		}
		if m.Leading() {
			if err := m.HandOver(limited); err != nil {
				return err
			}
		}
	}
	err := ms.callLeader(limited, departPath, ms.n.machine.current().Machine, &struct{}{})
	if errors.Is(err, runtime.ErrForbidden) {
		return nil // already removed
	}
	return err
}

// finishLeaving is the transition that deletes the cluster's data from this machine.
func (n *Node) finishLeaving(ctx context.Context) error {
	ms := n.current()
	err := errors.Join(n.cfg.Drop(ctx, ms.cluster), ms.removeState(), n.id.Clear())
	err = errors.Join(err, durable.Remove(filepath.Join(n.dir, "assignments.json")), durable.Remove(filepath.Join(n.dir, "seal.json")))
	if err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	if n.ring, err = seal.Open(n.dir); err != nil {
		return err
	}
	if err := removeMember(n.dir); err != nil {
		return err
	}
	n.log.Info("left", "cluster", ms.cluster)
	return n.startMembership(ctx, nil)
}
