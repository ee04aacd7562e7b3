package node

import (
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
