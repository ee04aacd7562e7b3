package marker

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dhow-project/dhow/internal/durable"
)

// Variable names the environment variable that overrides the directory of markers.
const Variable = "DHOW_MARKER_DIR"

// Dir is a directory with one marker for each data directory.
type Dir string

// DirFrom returns the directory that an environment selects.
func DirFrom(getenv func(string) string) Dir {
	return Dir(cmp.Or(getenv(Variable), "/etc/dhow/markers"))
}

// Marker describes a data directory. It holds no secrets.
type Marker struct {
	DataDir string `json:"dataDir"`           // absolute
	Socket  string `json:"socket"`            // lets a client find the marker of a daemon that does not answer
	Mount   string `json:"mount,omitempty"`   // mount point of its disk; "": the root file system
	Cluster string `json:"cluster,omitempty"` // ID; "": a single machine
	Node    string `json:"node,omitempty"`    // ID
}

func (d Dir) path(dataDir string) string {
	sum := sha256.Sum256([]byte(dataDir))
	return filepath.Join(string(d), fmt.Sprintf("%x.json", sum[:8]))
}

// Write stores m unless it is stored already. Everybody may read it, because clients do.
func (d Dir) Write(m Marker) error {
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	path, data := d.path(m.DataDir), append(data, '\n')
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, data) {
		return nil
	}
	if err := os.MkdirAll(string(d), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(path, data, 0o644)
}

// Remove forgets a data directory.
func (d Dir) Remove(dataDir string) error {
	if absent(d.path(dataDir)) { // a read-only file system refuses even this removal
		return nil
	}
	return durable.Remove(d.path(dataDir))
}

func read(path string) (m Marker, err error) {
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &m)
	}
	return m, err
}

// absent reports whether path certainly does not exist. A user who may not look cannot know.
func absent(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
