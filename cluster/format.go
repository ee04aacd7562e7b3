package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// formats holds the state format that each node has reported to this leader. It is not
// replicated, because an old manager would drop that field from the node's record.
type formats struct {
	mu sync.Mutex
	of map[string]int // guarded by mu; by node
}

func (f *formats) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.of = nil
}

func (f *formats) set(node string, format int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.of == nil {
		f.of = map[string]int{}
	}
	f.of[node] = max(format, 1) // releases with format 1 report 0
}

// get returns 0 for a node that has not reported yet.
func (f *formats) get(node string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.of[node]
}

// commonFormat returns the newest format that all holders of the state support:
// managers, and demoted nodes that still vote. A node that has not reported counts as
// the oldest format, because it may return with an old release.
func commonFormat(nodes []*stack.Node, votes map[string]bool, format func(node string) int) int {
	common := state.Format
	for _, n := range nodes {
		if n.Role == stack.RoleManager || votes[n.ID] {
			common = min(common, max(format(n.ID), 1))
		}
	}
	return common
}

// raiseFormat returns the change that enables a newer format, or nil while any manager
// would drop its new fields.
func (m *Manager) raiseFormat(snap *state.Snapshot) []state.Change {
	if snap.Cluster() == nil || snap.Format() >= state.Format {
		return nil
	}
	c := *snap.Cluster()
	if c.Format = commonFormat(snap.Nodes(), m.raftMembers(), m.formats.get); c.Format <= snap.Format() {
		return nil
	}
	m.log.Info("all managers know a newer format of the state", "format", c.Format)
	return []state.Change{{Cluster: &c}}
}

// followFormat raises the format when the last old manager is removed. Hello raises it
// when that manager is upgraded.
func (m *Manager) followFormat(ctx context.Context) error {
	return m.follow(ctx, "format of the state", func(snap *state.Snapshot) (bool, error) {
		if snap.Format() >= state.Format || commonFormat(snap.Nodes(), m.raftMembers(), m.formats.get) <= snap.Format() {
			return false, nil
		}
		if err := m.write.Lock(ctx); err != nil {
			return false, err
		}
		defer m.write.Unlock()
		_, err := m.write.Propose(ctx, m.raiseFormat(m.store.Snapshot()))
		return false, err
	})
}

// tooOld explains why a node with the given format cannot store this cluster's state.
// It returns "" if the node can, or if its format is unknown.
func tooOld(snap *state.Snapshot, n *stack.Node, format int) string {
	if format == 0 || format >= snap.Format() {
		return ""
	}
	return fmt.Sprintf("its dhow (%s) is older than what the managers have stored and would lose a part of it", cmp.Or(n.Version, "no version"))
}

// checkFormat refuses a manager that would drop part of the state.
func checkFormat(snap *state.Snapshot, n *stack.Node, format int) error {
	if n.Role != stack.RoleManager {
		return nil
	}
	if why := tooOld(snap, n, format); why != "" {
		return fmt.Errorf("%s; install the version of the other managers on it, or let it be a worker (`dhow swarm join-token worker`): %w", why, runtime.ErrConflict)
	}
	return nil
}

// upgradeRecords adds what the state of an older release lacks: VNIs and virtual
// ranges, node numbers and the ingress network. It logs what it cannot allocate.
func (m *Manager) upgradeRecords(snap *state.Snapshot) ([]state.Change, error) {
	c := snap.Cluster()
	changes := m.networks.UpgradeNetworks(snap, c)
	if c == nil || !c.Open {
		return changes, nil
	}
	ingress, err := m.networks.EnsureIngress(snap, c, wallclock.Now().UnixNano())
	if err != nil {
		m.log.Error("the ingress network cannot be made: published ports reach tasks of their own node only", "error", err)
	}
	return slices.Concat(changes, ingress, m.networks.UpgradeNodes(snap)), nil
}
