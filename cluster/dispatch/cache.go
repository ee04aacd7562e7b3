package dispatch

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dhow-project/dhow/internal/durable"
)

// cache keeps a replica on disk, so that a node that starts without a manager
// runs what it ran before.
type cache struct {
	path, cluster, node string
	replica             *replica
	log                 *slog.Logger
}

// cacheFile is the format on disk. Older releases must be able to read it,
// because a worker may be downgraded.
type cacheFile struct {
	Format  int             `json:"format"`
	Cluster string          `json:"cluster"`
	Node    string          `json:"node"`
	Index   uint64          `json:"index"`
	Update  json.RawMessage `json:"update"`
	Sum     string          `json:"sum"` // of Update, to detect a damaged file
}

const cacheFormat = 1

func fileSum(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// load fills the replica from the file and reports whether it could.
func (c *cache) load() bool {
	data, err := os.ReadFile(c.path)
	if err == nil {
		err = c.decode(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.log.Warn("the tasks of the last run are not known until a manager answers", "file", c.path, "error", err)
	}
	return err == nil
}

func (c *cache) decode(data []byte) error {
	f, err := unmarshal[cacheFile](data)
	switch {
	case err != nil:
		return err
	case f.Format != cacheFormat:
		return fmt.Errorf("format %d is not known", f.Format)
	case f.Cluster != c.cluster || f.Node != c.node:
		return fmt.Errorf("it belongs to node %s in cluster %s", f.Node, f.Cluster)
	case f.Sum != fileSum(f.Update):
		return errors.New("it is damaged")
	}
	u, err := unmarshal[*update](f.Update)
	if err != nil {
		return err
	}
	b, err := decodeBatch(u)
	if err != nil {
		return err
	}
	redactTasks(b) // older releases wrote the keys of secrets, with empty references
	if err := c.replica.apply(b, u.Index); err != nil {
		return err
	}
	c.replica.invalidate()
	c.replica.unsaved.take()
	return nil
}

func (c *cache) encode() ([]byte, error) {
	b, index := c.replica.snapshot()
	if err := redact(b); err != nil {
		return nil, err
	}
	body, err := json.Marshal(b.encode(index, math.MaxInt)[0])
	if err != nil {
		return nil, err
	}
	return json.Marshal(cacheFile{cacheFormat, c.cluster, c.node, index, body, fileSum(body)})
}

// redact removes secrets, registry credentials, gossip keys and records of
// unknown types. An existing container needs none of them, and a new one waits
// for a leader.
func redact(b batch) (err error) {
	for _, d := range b {
		maps.DeleteFunc(d.put, func(_ string, r record) bool {
			s, ok := r.value.(*spec)
			return ok && s.Kind == secretSpec || r.value == nil
		})
	}
	redactTasks(b)
	if v, ok := b[clusterTable].put[settingsKey].value.(View); ok {
		v.Keys = nil
		b[clusterTable].put[settingsKey], err = newRecord(settingsKey, v)
	}
	return err
}

func redactTasks(b batch) {
	for _, r := range b[tasksTable].put {
		t := r.value.(*taskValue)
		t.Auth, t.Sum = nil, 0 // the checksum covers the credentials
		if t.Secrets != nil {
			t.Secrets = map[string]string{}
		}
	}
}

// The pause after a write is twenty times its duration, within these bounds.
const (
	minSavePause = 100 * time.Millisecond
	maxSavePause = time.Second
)

// run saves the replica after changes, and once more when ctx ends.
func (c *cache) run(ctx context.Context) {
	c.sweep()
	saved := true
	for c.replica.unsaved.wait(ctx) {
		start := time.Now()
		saved = c.save()
		sleep(ctx, min(max(20*time.Since(start), minSavePause), maxSavePause))
	}
	if c.replica.unsaved.take() || !saved {
		c.save()
	}
}

func (c *cache) save() bool {
	data, err := c.encode()
	if err == nil {
		err = durable.WriteFile(c.path, data, 0o600)
	}
	if err != nil {
		c.log.Warn("keep the tasks for the next start", "error", err)
	}
	return err == nil
}

// sweep removes the temporary files of a process that was killed while saving.
// Unlike durable.Sweep, it also matches the names that older releases used.
func (c *cache) sweep() {
	dir := filepath.Dir(c.path)
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "."+filepath.Base(c.path)+".") {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.log.Warn("remove what an interrupted write left", "error", err)
	}
}
