package node

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"

	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/stack"
)

// Hardware holds what a hypervisor changes when it clones a virtual machine. It
// omits machine-id(5) and the host name, which are copied with the disk.
type Hardware struct {
	UUID string   `json:"uuid,omitempty"` // of the system, from its firmware
	MACs []string `json:"macs,omitempty"` // sorted
}

// differs reports whether o is another computer. A missing value is no evidence,
// and neither is an added or removed network card.
func (h Hardware) differs(o Hardware) bool {
	if h.UUID != "" && o.UUID != "" && h.UUID != o.UUID {
		return true
	}
	shared := slices.ContainsFunc(h.MACs, func(mac string) bool { return slices.Contains(o.MACs, mac) })
	return len(h.MACs) > 0 && len(o.MACs) > 0 && !shared
}

// id is a digest, so that a machine gets the same ID again if its record is lost.
func (h Hardware) id() string {
	sum := sha256.Sum256(fmt.Append(nil, h.UUID, h.MACs))
	return fmt.Sprintf("%x", sum[:12])
}

// machineRecord is the content of machine.json: where this disk last ran as its node.
type machineRecord struct {
	Node     string        `json:"node"`
	Machine  stack.Machine `json:"machine"`
	Hardware Hardware      `json:"hardware"`
	Claimed  []string      `json:"claimed,omitempty"` // machine IDs that a leader may have granted since, newest first
	Refused  string        `json:"refused,omitempty"` // why this disk may not run as the node
}

// standing says whether this machine may act as its node.
type standing string

const (
	confirmed   standing = "confirmed"
	unconfirmed standing = "unconfirmed" // the disk was moved or copied; the machine only asks which
	provisional standing = "provisional" // also votes, because there is no leader to ask otherwise
	refused     standing = "refused"     // a clone
)

func (s standing) isConfirmed() bool { return s == confirmed }
func (s standing) isDecided() bool   { return s == confirmed || s == refused }

// mayConnect reports whether the machine may use the cluster port and gossip.
func (s standing) mayConnect() bool { return s == confirmed || s == provisional }

// machineState is what a machine knows of its right to a node.
type machineState struct {
	machineRecord
	standing standing
	forced   bool // the user has asked for a takeover
}

// startState returns the state of a daemon that finds rec on its disk.
func startState(rec machineRecord, hw Hardware, node string, member bool) machineState {
	switch moved := rec.Hardware.differs(hw); {
	case rec.Node != node, moved && !member: // no cluster knows of the record
		rec = machineRecord{Node: node, Machine: stack.Machine{ID: hw.id()}, Hardware: hw}
	case rec.Refused != "" && member:
		return machineState{machineRecord: rec, standing: refused}
	case moved, member && len(rec.Claimed) > 0:
		return machineState{machineRecord: rec, standing: unconfirmed}
	case len(hw.MACs) > 0:
		rec.Hardware = hw
	}
	rec.Refused, rec.Claimed = "", nil
	return machineState{machineRecord: rec, standing: confirmed}
}

// machine keeps the machineState. It outlives memberships, so that a verdict holds
// even if the disk is too full to store it.
type machine struct {
	path     string
	hardware Hardware
	log      *slog.Logger

	writeMu sync.Mutex // serialises updates, so that readers never wait for the disk

	mu      sync.Mutex
	state   machineState  // guarded by mu
	changed chan struct{} // guarded by mu: closed and replaced with state
}

func newMachine(path string, hw Hardware, log *slog.Logger) *machine {
	return &machine{path: path, hardware: hw, log: log, changed: make(chan struct{})}
}

// load sets the state for a node ID, unless it has done so before.
func (m *machine) load(node string, member bool) error {
	if m.current().Node == node {
		return nil
	}
	var rec machineRecord
	data, err := os.ReadFile(m.path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err == nil && json.Unmarshal(data, &rec) != nil {
		m.log.Warn("the record of this machine is damaged and is written anew", "file", m.path)
		rec = machineRecord{}
	}
	m.update(func(s *machineState) { *s = startState(rec, m.hardware, node, member) })
	m.advance()
	return nil
}

func (m *machine) current() machineState {
	s, _ := m.watch()
	return s
}

func (m *machine) watch() (machineState, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state, m.changed
}

// await returns when ok accepts the standing.
func (m *machine) await(ctx context.Context, ok func(standing) bool) error {
	for {
		s, changed := m.watch()
		if ok(s.standing) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// id returns the ID of this computer, which is not yet the record's after a move.
func (m *machine) id(s machineState) string {
	if s.Hardware.differs(m.hardware) {
		return m.hardware.id()
	}
	return s.Machine.ID
}

// advance outdates all existing copies of this disk. The generation counts only once
// it is stored, so the leader never knows a higher one than the disk has.
func (m *machine) advance() {
	m.update(func(s *machineState) {
		next := s.machineRecord
		next.Machine.Generation++
		if s.standing == confirmed && m.save(next) {
			s.machineRecord = next
		}
	})
}

// maxClaimed bounds machineRecord.Claimed.
const maxClaimed = 32

// beginClaim stores this computer's ID before a leader can make it the node's.
func (m *machine) beginClaim() {
	m.update(func(s *machineState) {
		ids := distinct(append([]string{m.id(*s)}, s.Claimed...))
		s.Claimed = ids[:min(len(ids), maxClaimed)]
		m.save(s.machineRecord)
	})
}

func (m *machine) confirm() {
	m.update(func(s *machineState) {
		s.Machine.ID, s.Claimed = m.id(*s), nil
		s.Hardware, s.Refused, s.standing, s.forced = m.hardware, "", confirmed, false
		s.Machine.Generation++
		if !m.save(s.machineRecord) {
			s.Machine.Generation-- // as in advance
		}
	})
}

func (m *machine) refuse(reason string) {
	m.update(func(s *machineState) {
		s.Refused, s.standing, s.forced = reason, refused, false
		m.save(s.machineRecord)
	})
}

// force makes the machine ask again on the user's behalf. The refusal stays on disk
// until the claim is granted.
func (m *machine) force() {
	m.update(func(s *machineState) {
		if s.standing == refused {
			s.standing = unconfirmed
		}
		s.forced = s.standing != confirmed
	})
}

func (m *machine) update(change func(*machineState)) {
	m.writeMu.Lock()
	defer m.writeMu.Unlock()
	s := m.current()
	change(&s)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state = s
	close(m.changed)
	m.changed = make(chan struct{})
}

// save reports success. A failure is not fatal, because a daemon must start on a
// full disk, and the leader repeats its verdict after the next start.
func (m *machine) save(rec machineRecord) bool {
	data, err := json.MarshalIndent(rec, "", "  ")
	if err == nil {
		err = durable.WriteFile(m.path, data, 0o600)
	}
	if err != nil {
		m.log.Warn("store the record of this machine", "error", err)
	}
	return err == nil
}
