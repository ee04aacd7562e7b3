package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/stack"
)

// memberRecord is the content of member.json: the facts that a node needs before it
// can contact its cluster.
type memberRecord struct {
	Cluster   string        `json:"cluster"`
	Node      string        `json:"node"`
	Role      stack.Role    `json:"role"`
	Listen    string        `json:"listen"`              // host:port of the cluster port; the host may be an interface's name
	Advertise string        `json:"advertise,omitempty"` // host:port that other nodes dial, in the same form
	Own       bool          `json:"own,omitempty"`       // Advertise was an address of this machine when it was given
	DataPath  string        `json:"dataPath,omitempty"`  // address or interface of traffic between containers; "": that of Advertise
	Gossip    string        `json:"gossip"`              // host:port that it gossips on; the host is that of Listen
	Managers  []managerAddr `json:"managers,omitempty"`  // last known addresses
	Entering  bool          `json:"entering,omitempty"`  // a join must still delete the solo state
	Leaving   bool          `json:"leaving,omitempty"`   // a leave must still delete the cluster's data
	Removed   bool          `json:"removed,omitempty"`   // the cluster has removed this node
	Force     bool          `json:"force,omitempty"`     // recover from a lost quorum as the only manager

	// These let nodes find each other after addresses have changed. Copies of a record
	// share them, so they are replaced and never modified.
	Name         string            `json:"name,omitempty"`       // name:port that Advertise is resolved from
	Names        map[string]string `json:"names,omitempty"`      // Name of other managers, by ID
	Seeds        []string          `json:"seeds,omitempty"`      // host:port given to `swarm join`
	Interfaces   map[string]string `json:"interfaces,omitempty"` // by IP address in Listen, Advertise and DataPath: the interface that had it
	DiscoveryKey []byte            `json:"discoveryKey,omitempty"`
}

// managerAddr is the last known address of a manager.
type managerAddr struct {
	ID     string `json:"id"`
	Addr   string `json:"addr"`
	Gossip string `json:"gossip,omitempty"`
}

// readMember returns nil for a machine that is solo.
func readMember(dir string) (*memberRecord, error) {
	path := filepath.Join(dir, "member.json")
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var m memberRecord
	if err := json.Unmarshal(data, &m); err != nil || m.Node == "" || m.Cluster == "" {
		return nil, fmt.Errorf("%s %w: put back a copy of it", path, errDamagedRecord)
	}
	return &m, nil
}

// writeMember replaces member.json atomically.
func writeMember(dir string, m *memberRecord) error {
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, "member.json"), data, 0o600)
}

func removeMember(dir string) error { return durable.Remove(filepath.Join(dir, "member.json")) }

// updateRecord applies change and rewrites member.json if the record differs.
func (ms *membership) updateRecord(change func(*memberRecord)) error {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	m := *ms.member
	change(&m)
	if m.equal(ms.member) {
		return nil
	}
	if err := writeMember(ms.n.dir, &m); err != nil {
		return err
	}
	ms.member = &m
	return nil
}

func (m *memberRecord) equal(o *memberRecord) bool {
	a, b := *m, *o
	a.Managers, b.Managers = nil, nil
	return slices.Equal(m.Managers, o.Managers) && fmt.Sprint(a) == fmt.Sprint(b)
}

// saveManagers stores the managers' addresses for the next start.
func (ms *membership) saveManagers(v dispatch.View) error {
	if g := ms.currentGossip(); g != nil {
		g.Know(ms.gossipAddrs())
	}
	return ms.updateRecord(func(m *memberRecord) {
		m.Managers = nil
		for _, n := range v.Nodes {
			if n.Role == stack.RoleManager {
				m.Managers = append(m.Managers, managerAddr{ID: n.ID, Addr: n.Addr, Gossip: n.Gossip})
			}
		}
	})
}
