package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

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
		return nil, fmt.Errorf("%s is damaged: put it back, or remove %s to start as a machine alone", path, dir)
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
