package cluster

import (
	"fmt"
	"strings"

	"github.com/dhow-project/dhow/cluster/consensus"
	"github.com/dhow-project/dhow/internal/durable"
)

// Outage explains a missing leader where a manager's disk is the cause.
type Outage struct {
	Reason string `json:"reason,omitempty"` // "": no such cause is known

	// ReadOnly means that the only manager cannot write. Nobody else can have changed
	// the state, so its copy is current.
	ReadOnly bool `json:"readOnly,omitempty"`
}

// Outage returns what this manager knows to prevent an election.
func (m *Manager) Outage() Outage {
	o := m.raft.Obstacles()
	snap := m.store.Snapshot()
	name := func(id string) string {
		if n := snap.Node(id); n != nil {
			return n.DisplayName()
		}
		return id
	}
	switch {
	case durable.Full(o.Disk):
		return Outage{Reason: durable.Explain(o.Disk) + "; free space there", ReadOnly: len(m.raft.Members()) == 1}
	case !m.Known():
		return Outage{Reason: fmt.Sprintf("manager %s has no copy of the state yet; if it is the only manager, put back its directory %s/cluster", m.cfg.Node.Hostname, m.cfg.DataDir)}
	}
	return Outage{Reason: explainOldData(o, m.node, name)}
}

// explainOldData says which managers abstain and whom they wait for, or returns "".
func explainOldData(o consensus.Obstacles, self string, name func(id string) string) string {
	names := func(ids []string) string {
		var out []string
		for _, id := range ids {
			out = append(out, name(id))
		}
		return strings.Join(out, ", ")
	}
	var cause string
	switch {
	case len(o.Silent) == 0:
		return "" // they are about to elect the one with the newest log
	case len(o.Reverted) > 0:
		cause = "the data directory of " + names(o.Reverted) + " was put back to an old copy, which may not vote"
	case o.Behind:
		cause = "other nodes have seen changes that manager " + name(self) + " lacks"
	default:
		return ""
	}
	return fmt.Sprintf("%s; bring back %s, which may have the latest changes", cause, names(o.Silent))
}

// Generations returns the highest known generation of each manager's disk, by node ID.
func (m *Manager) Generations() map[string]uint64 { return m.raft.Generations() }

// SoleGeneration returns this disk's generation, or nil unless this is the only voter.
func (m *Manager) SoleGeneration() *uint64 { return m.raft.SoleGeneration() }
