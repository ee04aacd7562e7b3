package consensus

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/dhow-project/dhow/internal/durable"
)

// generations is a version vector of the managers' disks. Each manager raises its own
// number and tells the others only after the number is durable. If they know a higher
// one than the disk has, the disk was put back to an old copy. No crash can cause that.
type generations struct {
	path, self string
	saving     sync.Mutex // serialises writes, so that readers never wait for the disk

	mu      sync.Mutex // guards what follows
	now     generationFile
	dirty   bool   // now.Seen has changed since the last write
	settled uint64 // a leader has replaced what was lost up to this generation
}

type generationFile struct {
	Own  uint64            `json:"own"`
	Seen map[string]uint64 `json:"seen"` // the highest known, by node ID, including this node's
}

// openGenerations reads the file in dir. A missing or torn file counts as generation
// 0, which at worst makes this manager abstain until it has heard from a leader.
func openGenerations(dir, self string, log *slog.Logger) (*generations, error) {
	g := &generations{path: filepath.Join(dir, "generations.json"), self: self, now: generationFile{Seen: map[string]uint64{}}}
	data, err := os.ReadFile(g.path)
	if errors.Is(err, fs.ErrNotExist) {
		return g, nil
	}
	if err != nil {
		return nil, err
	}
	var stored generationFile
	if err := json.Unmarshal(data, &stored); err != nil {
		log.Warn("a damaged file is rebuilt from the other managers", "file", g.path, "error", err)
	}
	g.now.Own = stored.Own
	maps.Copy(g.now.Seen, stored.Seen)
	return g, durable.Sync(dir) // the last process may have been killed before it synced the rename
}

// seen returns a copy of the vector.
func (g *generations) seen() map[string]uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.now.Seen)
}

// merge adds another manager's vector. It reports whether that is the first evidence
// of an old copy.
func (g *generations) merge(seen map[string]uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.revertedLocked()
	for id, n := range seen {
		if n > g.now.Seen[id] {
			g.now.Seen[id], g.dirty = n, true
		}
	}
	return !before && g.revertedLocked()
}

// reverted reports whether this disk has lost something that no leader has replaced yet.
func (g *generations) reverted() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.revertedLocked()
}

func (g *generations) revertedLocked() bool { return g.now.Seen[g.self] > max(g.now.Own, g.settled) }

// settle ends the reverted state. It needs no write, so it works on a full disk.
func (g *generations) settle() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.settled = g.now.Seen[g.self]
}

// raise starts the next generation, unless the disk is reverted.
func (g *generations) raise() error {
	return g.save(func(f *generationFile) bool {
		f.Own = max(f.Own, g.settled) + 1
		f.Seen[g.self] = f.Own
		return !g.revertedLocked()
	})
}

// forcedLead is more generations than a manager can start in centuries.
const forcedLead = 1 << 32

// overtake starts a generation beyond all that others can remember, because the user
// has chosen this disk, however old it is.
func (g *generations) overtake() error {
	return g.save(func(f *generationFile) bool {
		f.Own = f.Seen[g.self] + forcedLead
		f.Seen[g.self] = f.Own
		return true
	})
}

// forfeit marks this disk as reverted, before its log is discarded.
func (g *generations) forfeit() error {
	return g.save(func(f *generationFile) bool {
		f.Seen[g.self]++
		return true
	})
}

// flush stores what merge has learned.
func (g *generations) flush() error {
	return g.save(func(*generationFile) bool { return g.dirty })
}

// save calls change on a copy, with mu held. If change returns true, save writes the
// copy and only then puts it into effect.
func (g *generations) save(change func(*generationFile) bool) error {
	g.saving.Lock()
	defer g.saving.Unlock()
	g.mu.Lock()
	next := generationFile{g.now.Own, maps.Clone(g.now.Seen)}
	changed := change(&next)
	g.mu.Unlock()
	if !changed {
		return nil
	}
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	if err := durable.Replace(g.path, data, 0o600, true); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.now.Own = next.Own
	if n := next.Seen[g.self]; n > g.now.Seen[g.self] {
		g.now.Seen[g.self] = n
	}
	g.dirty = !maps.Equal(g.now.Seen, next.Seen)
	return nil
}

// Generations returns the highest known generation of each manager's disk, by node ID.
func (l *Log) Generations() map[string]uint64 { return l.files.generations.seen() }

// SoleGeneration returns this disk's generation if this manager is the only voter, and
// nil otherwise. No election has then checked the disk.
func (l *Log) SoleGeneration() *uint64 {
	if !l.alone() {
		return nil
	}
	return new(l.Generations()[l.cfg.ID])
}
