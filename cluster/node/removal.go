package node

import (
	"context"

	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/runtime/agent"
	"github.com/dhow-project/dhow/stack"
)

// removalFilter hides all tasks from the agent once the cluster has removed this
// node, because they then run elsewhere.
type removalFilter struct {
	agent.Source
	ms      *membership
	pending <-chan struct{} // Source's last channel; only the agent's goroutine uses it
}

func (f *removalFilter) Assignments(node string) []stack.Assignment {
	if m := f.ms.record(); m != nil && m.Removed {
		return nil
	}
	return f.Source.Assignments(node)
}

// Changed returns a channel that is closed when Assignments may have changed.
func (f *removalFilter) Changed() <-chan struct{} {
	f.ms.mu.Lock()
	partsChanged, ctx := f.ms.changed, f.ms.ctx
	f.ms.mu.Unlock()
	select {
	case <-f.pending: // already closed
		f.pending = nil
	default:
	}
	if f.pending == nil {
		f.pending = f.Source.Changed()
	}
	changed, out := f.pending, make(chan struct{})
	go func() {
		defer close(out)
		select {
		case <-changed:
		case <-partsChanged:
		case <-ctx.Done():
		}
	}()
	return out
}

// detectRemoval asks the leader, while there is no session, whether this node is
// still a member. A node that was removed while offline cannot find out otherwise.
func (ms *membership) detectRemoval(ctx context.Context) error {
	wait := retryInterval / 2
	for {
		if !sleep(ctx, wait) {
			return ctx.Err()
		}
		wait = retryInterval
		if ms.client.Leader() != "" || ms.localLeader() != nil {
			ms.setRemoved(false)
			continue
		}
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		var st standingResponse
		err := ms.callLeaderOnce(limited, port.MembershipPath, struct{}{}, &st)
		cancel()
		if err == nil {
			err = ms.oldCopies.vet(ctx, st.Leader, st.Sole)
		}
		if err != nil {
			continue // no real leader answered
		}
		if st.Member {
			wait = requestTimeout
		}
		ms.setRemoved(!st.Member)
	}
}

// setRemoved stores whether the cluster has removed this node, and wakes the agent.
func (ms *membership) setRemoved(yes bool) {
	if ms.record().Removed == yes {
		return
	}
	if err := ms.updateRecord(func(m *memberRecord) { m.Removed = yes }); err != nil {
		ms.log.Error("remember whether this node was removed", "error", err)
		return
	}
	ms.log.Warn("standing in the cluster", "removed", yes)
	ms.notify()
	ms.n.notify()
}
