package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/dhow-project/dhow/cluster/consensus"
	"github.com/dhow-project/dhow/internal/durable"
)

// ErrDiverged ends Run when this manager's state contradicts the leader's. The state
// is saved by then. Open the manager again, and it gets the leader's.
var ErrDiverged = consensus.ErrDiverged

// lostStateName is the name of a saved state in the data directory, by index.
const lostStateName = "lost-state-%v.snap"

// saveRetry is the pause after a diverged state could not be saved.
const saveRetry = 5 * time.Second

// yieldIfDiverged waits for a divergence. It gives up the state only after saving it,
// because it may be the last copy of confirmed changes.
func (m *Manager) yieldIfDiverged(ctx context.Context) error {
	for open := wait(ctx, m.raft.Diverged(), time.Time{}); open; open = wait(ctx, nil, time.Now().Add(saveRetry)) {
		path := filepath.Join(m.cfg.DataDir, fmt.Sprintf(lostStateName, m.Index()))
		err := m.saveAndDiscard(ctx, path)
		if err == nil {
			m.log.Error("this manager has saved its state and takes the leader's", "file", path)
			return ErrDiverged
		}
		m.log.Error("save the state that the leader lacks", "error", durable.Explain(err))
	}
	return ctx.Err()
}

func (m *Manager) saveAndDiscard(ctx context.Context, path string) error {
	var archive bytes.Buffer
	if err := m.SaveSnapshot(ctx, &archive); err != nil {
		return err
	}
	if err := durable.Replace(path, archive.Bytes(), 0o600, true); err != nil {
		return err
	}
	return m.raft.Discard()
}

// LostStates returns a node problem for each diverged state that is saved in dataDir.
func LostStates(dataDir string) (problems []string) {
	names, _ := fs.Glob(os.DirFS(dataDir), fmt.Sprintf(lostStateName, "*")) // the pattern is valid
	for _, name := range names {
		problems = append(problems, "changes lost: managers with old data dropped changes that this node had confirmed; `dhow swarm snapshot restore "+
			filepath.Join(dataDir, name)+"` returns to its state and undoes later changes; move that file away to end this warning")
	}
	return problems
}
