package daemon

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/internal/durable"
)

// diskCheckInterval is how often free space is checked.
const diskCheckInterval = 10 * time.Second

// watchDisk logs when the disk fills up or recovers, and refills the reserve. The
// reserve lets the daemon write the state that a removal needs on a full disk.
func (n *node) watchDisk(ctx context.Context) error {
	tick := time.NewTicker(diskCheckInterval)
	defer tick.Stop()
	wasFull := false
	for {
		n.reserve()
		if full := n.diskFull(); (full != "") != wasFull {
			wasFull = full != ""
			if wasFull {
				n.cfg.Log.Error(full)
			} else {
				n.cfg.Log.Info("the disk has room again", "dir", n.cfg.DataDir)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

func (n *node) reserve() {
	for _, err := range []error{durable.Reserve(n.cfg.DataDir), n.images.Reserve()} {
		if err != nil && !durable.Full(err) { // watchDisk reports a full disk
			n.cfg.Log.Warn("no room in reserve for a full disk", "error", err)
		}
	}
}

// minFreeBytes is the free space below which a disk counts as full. It is less than
// a layer, a Raft log segment or a minute of a busy container's output.
const minFreeBytes = 8 << 20

// diskFull returns a warning if the data disk is full, or "". The text omits the
// current free space, because every change to it is sent to the managers.
func (n *node) diskFull() string {
	var st unix.Statfs_t
	if err := unix.Statfs(n.cfg.DataDir, &st); err != nil {
		return ""
	}
	if st.Blocks == 0 || st.Bavail*uint64(st.Bsize) >= minFreeBytes { //nolint:gosec // a block has a size; some file systems have none
		return ""
	}
	return fmt.Sprintf("the disk of %s is full (less than %d MiB free): `dhow system df` shows what takes the room, `dhow system prune` frees some",
		n.cfg.DataDir, minFreeBytes>>20)
}

// problems lists this node's current problems for its entry in the cluster.
func (n *node) problems() []string { return n.withDiskFull(n.network.Problems()) }

// warnings lists this node's current problems for local API clients.
func (n *node) warnings() []string {
	return n.withDiskFull(append(n.cluster.Problems(), n.network.Warnings()...))
}

func (n *node) withDiskFull(list []string) []string {
	if full := n.diskFull(); full != "" {
		return append([]string{full}, list...)
	}
	return list
}
