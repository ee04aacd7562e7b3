package daemon

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/dhow-project/dhow/cluster/startorder"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/agent"
	"github.com/dhow-project/dhow/runtime/shim/lease"
	"github.com/dhow-project/dhow/stack"
)

// bootPhase is how long after a reboot other machines may still be coming back
// from the same power cut.
const bootPhase = 5 * time.Minute

// bootFile holds the end of the boot phase. It has the format of a lease, which
// outlives the daemon and does not depend on the date.
func (c Config) bootFile() string { return filepath.Join(c.RunDir, "booting") }

func (c Config) booting() bool { return lease.Holds(c.bootFile()) }

// noteReboot begins the boot phase if the data directory was used before and the
// run directory was not. Call it before either is filled.
func (c Config) noteReboot() error {
	if !exists(filepath.Join(c.DataDir, "engine")) || exists(filepath.Join(c.RunDir, "c")) {
		return nil
	}
	return lease.Write(c.bootFile(), lease.Now()+int64(bootPhase))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// taskStatuses fits member.Config.Statuses.
func (n *node) taskStatuses(ctx context.Context, stackName string) (map[string]stack.TaskStatus, error) {
	return agent.Statuses(ctx, n.engine, stackName)
}

// releaseUnclaimed starts the held containers that no agent looks after. They belong
// to a cluster state that is lost, or the node has neither a leader nor a saved
// list of its tasks.
func (n *node) releaseUnclaimed(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(startorder.Patience):
	}
	list, err := n.engine.List(ctx, runtime.Filter{All: true})
	if err != nil {
		return err
	}
	for _, c := range list {
		cluster := n.agentCluster.Load()
		if !c.Held || cluster != nil && *cluster == c.Spec.Labels[agent.LabelCluster] {
			continue
		}
		n.cfg.Log.Warn("a container starts without waiting for its dependencies, because its task is not known", "container", c.Name)
		if err := ignore(n.engine.Release(ctx, c.ID), runtime.ErrNotFound); err != nil {
			return err
		}
	}
	return nil
}
