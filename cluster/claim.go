package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// machineFormat is the format of the state that introduced stack.Node.Machine.
const machineFormat = 3

// Claim asks that a node move to the machine that now has its disk, or a copy of it.
type Claim struct {
	Node    string        `json:"node"`              // ID
	Machine string        `json:"machine"`           // ID of the machine that asks
	Disk    stack.Machine `json:"disk"`              // where the disk last ran as the node
	Earlier []string      `json:"earlier,omitempty"` // IDs under which the disk has asked since
	Force   bool          `json:"force,omitempty"`   // the user accepts an outdated disk
}

// Verdict answers a Claim. The zero value means that it is too early to decide.
type Verdict struct {
	Granted bool   `json:"granted,omitempty"`
	Refused string `json:"refused,omitempty"` // the reason
}

// ReasonOutdated refuses a disk that lacks what its node has written since.
const ReasonOutdated = "that node has run on after the copy was made"

// judge decides a claim to a node whose machine does not answer.
func (c Claim) judge(owner stack.Machine, fenced bool) Verdict {
	switch {
	case owner.ID == c.Machine:
		return Verdict{Granted: true}
	case c.outdated(owner):
		return Verdict{Refused: ReasonOutdated}
	case !c.Force && replaced(owner, c.Disk) && !c.wasOn(owner):
		return Verdict{Refused: dispatch.ReasonReplaced}
	}
	return Verdict{Granted: fenced}
}

func (c Claim) outdated(owner stack.Machine) bool {
	return !c.Force && c.wasOn(owner) && c.Disk.Generation < owner.Generation
}

// wasOn reports whether the disk comes from m. The answer to an earlier claim may have
// been lost in a power cut, after which a random MAC address gave the machine a new ID.
func (c Claim) wasOn(m stack.Machine) bool {
	return c.Disk.ID == m.ID || slices.Contains(c.Earlier, m.ID)
}

// replaced reports whether m is known not to be the owner. Older releases report no machine.
func replaced(owner, m stack.Machine) bool { return owner.ID != "" && m.ID != "" && owner.ID != m.ID }

// Replaced reports whether a node belongs to another machine than the given one.
func (m *Manager) Replaced(node string, machine stack.Machine) bool {
	n := m.store.Snapshot().Node(node)
	return n != nil && replaced(n.Machine, machine)
}

// Outdated reports whether a claim comes from an old copy of the node's disk. It
// needs no leader: a follower that lags can only miss such a copy.
func (m *Manager) Outdated(c Claim) bool {
	n := m.store.Snapshot().Node(c.Node)
	return n != nil && c.outdated(n.Machine)
}

// Claim decides a claim and stores the node's new machine. The caller has checked
// that the previous machine does not answer.
func (m *Manager) Claim(ctx context.Context, c Claim) (v Verdict, err error) {
	err = m.write.update(ctx, func(snap *state.Snapshot) ([]state.Change, error) {
		old := snap.Node(c.Node)
		if old == nil {
			return nil, fmt.Errorf("node %s: %w", c.Node, runtime.ErrNotFound)
		}
		v = c.judge(old.Machine, m.fenced(old))
		if !v.Granted || old.Machine.ID == c.Machine || snap.Format() < machineFormat {
			return nil, nil
		}
		n := *old
		n.Machine = stack.Machine{ID: c.Machine, Generation: c.Disk.Generation}
		m.log.Warn("node moves to another machine", "node", n.ID, "host", n.Hostname, "forced", c.Force)
		return []state.Change{{Node: &n}}, nil
	})
	if err != nil {
		return Verdict{}, err
	}
	return v, nil
}

// fenced reports whether a node holds no lease. A node that has just reconnected
// holds one before its record says so, and an excused node has none although it is up.
func (m *Manager) fenced(n *stack.Node) bool {
	o := m.cfg.Liveness.Observe()(n.ID)
	if n.Fenced {
		return time.Now().After(o.LeaseEnds)
	}
	start := m.termStart.Load()
	lease, _ := m.cfg.Liveness.Terms()
	return start != nil && time.Now().After(failureDetector{termStart: *start, lease: lease}.fence(o))
}

// recordMachine stores in n the machine that a session reports. The first one owns
// the node, and only a Claim changes that.
func recordMachine(snap *state.Snapshot, n *stack.Node, reported stack.Machine) error {
	if replaced(n.Machine, reported) {
		return fmt.Errorf("node %s: %s: %w", n.ID, dispatch.ReasonReplaced, runtime.ErrInvalid)
	}
	if reported.ID != "" && snap.Format() >= machineFormat {
		n.Machine = reported
	}
	return nil
}
