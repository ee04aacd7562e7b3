package cluster

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"

	"github.com/dhow-project/dhow/internal/durable"
)

// nodeFile is the content of node.json, which is not replicated.
type nodeFile struct {
	Node string `json:"node"` // ID
}

// SoloID returns the ID of the standalone node in dataDir, and creates one if needed.
func SoloID(dataDir string) (string, error) {
	id, err := loadIdentity(filepath.Join(dataDir, "cluster"), "")
	return id.Node, err
}

// loadIdentity reads dir/node.json or makes it with the given ID, or a new one.
func loadIdentity(dir, want string) (nodeFile, error) {
	path := filepath.Join(dir, "node.json")
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return makeIdentity(path, want)
	}
	if err != nil {
		return nodeFile{}, err
	}
	var id nodeFile
	if err := json.Unmarshal(data, &id); err != nil || id.Node == "" {
		if want != "" { // a member has its ID in its record too
			return makeIdentity(path, want)
		}
		return nodeFile{}, fmt.Errorf("%s is damaged: it should hold {\"node\": \"ID\"}, with the ID that this daemon's log has as node=ID at its last starts: write that into it", path)
	}
	if want != "" && want != id.Node {
		return nodeFile{}, fmt.Errorf("%s is of node %s, not %s", dir, id.Node, want)
	}
	return id, nil
}

func makeIdentity(path, want string) (nodeFile, error) {
	id := nodeFile{Node: want}
	if id.Node == "" {
		id.Node = newID()
	}
	data, err := json.Marshal(id)
	if err != nil {
		return nodeFile{}, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nodeFile{}, err
	}
	return id, durable.WriteFile(path, data, 0o600)
}

// newID returns 25 random lower-case letters and digits, the form of Swarm's task and
// node IDs.
func newID() string {
	n := new(big.Int).SetBytes(randomBytes(17))
	s := fmt.Sprintf("%027s", n.Text(36))
	return s[len(s)-25:]
}

// newHexID returns 64 random hex digits, the form of Docker's network IDs.
func newHexID() string { return hex.EncodeToString(randomBytes(32)) }

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) // never fails
	return b
}
