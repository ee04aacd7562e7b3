package node

import (
	"github.com/dhow-project/dhow/runtime/agent"
	"github.com/dhow-project/dhow/stack"
)

// removalFilter is what the agent sees of its tasks: none once the cluster has
// removed this node, as they run elsewhere then.
type removalFilter struct {
	agent.Source
	ms      *membership
	pending <-chan struct{} // of Source, that has not been closed yet; of the agent's goroutine
}

func (f *removalFilter) Assignments(node string) []stack.Assignment {
	if m := f.ms.record(); m != nil && m.Removed {
		return nil
	}
	return f.Source.Assignments(node)
}

// Changed is closed when Assignments may answer otherwise.
func (f *removalFilter) Changed() <-chan struct{} {
	f.ms.mu.Lock()
	partsChanged, ctx := f.ms.changed, f.ms.ctx
	f.ms.mu.Unlock()
	select {
	case <-f.pending: // it is over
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
