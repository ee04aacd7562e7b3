package cluster

import (
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/stack"
)

// These methods read this manager's copy of the state, which may be behind. Call
// Verify first for a linearizable read.

// Stacks returns the status of every stack, sorted by name.
func (m *Manager) Stacks() []stack.Status { return view.Stacks(m.store.Snapshot()) }

// HasStacks reports whether there is any stack.
func (m *Manager) HasStacks() bool { return len(m.store.Snapshot().Stacks()) > 0 }

// Stack returns the status of one stack, or runtime.ErrNotFound.
func (m *Manager) Stack(name string) (stack.Status, error) {
	return view.Stack(m.store.Snapshot(), name)
}

// StackWithNodes is like Stack, and also describes the nodes of its tasks.
func (m *Manager) StackWithNodes(name string) (stack.Status, error) {
	snap := m.store.Snapshot()
	st, err := view.Stack(snap, name)
	st.Nodes = map[string]stack.TaskNode{}
	for _, t := range st.Tasks {
		if n := snap.Node(t.Node); n != nil {
			st.Nodes[n.ID] = stack.TaskNode{Hostname: n.Hostname, Down: n.Down}
		}
	}
	return st, err
}

// StackSince returns the status of a stack if it changed after index; see view.StackSince.
func (m *Manager) StackSince(name string, index uint64) (stack.Status, bool, error) {
	return view.StackSince(m.store.Snapshot(), name, index)
}

// History returns the revisions of a stack, the newest first.
func (m *Manager) History(name string) ([]stack.Revision, error) {
	return view.History(m.store.Snapshot(), name, wallclock.Now())
}

// Locate finds the container of a task; see view.Locate.
func (m *Manager) Locate(ref string) (stack.Location, bool) {
	return view.Locate(m.store.Snapshot(), ref)
}

// NetworkView describes the network with the given name or ID.
func (m *Manager) NetworkView(ref string) (stack.NetworkView, error) {
	return view.Network(m.store.Snapshot(), ref)
}
