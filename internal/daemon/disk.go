package daemon

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/internal/durable"
)

const (
	diskCheckInterval = 2 * time.Second
	reserveInterval   = 10 * time.Second
)

// watchDisk reports when a disk fills up or recovers, and refills the reserve. The
// reserve lets the daemon write the state that a removal needs on a full disk.
func (n *node) watchDisk(ctx context.Context) error {
	tick := time.NewTicker(diskCheckInterval)
	defer tick.Stop()
	var before []string
	var reserved time.Time
	for {
		if time.Since(reserved) >= reserveInterval {
			n.reserve()
			reserved = time.Now()
		}
		if full := n.fullDisks(); !slices.Equal(full, before) {
			before = full
			n.logFullDisks(full)
			n.cluster.Moved()
		}
		n.cluster.SetProblems("lost state", cluster.LostStates(n.cfg.DataDir)...)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

func (n *node) logFullDisks(full []string) {
	for _, problem := range full {
		n.cfg.Log.Error(problem)
	}
	if len(full) == 0 {
		n.cfg.Log.Info("the disk has room again", "dir", n.cfg.DataDir)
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

// minFreeInodes is enough for a few containers, but for hardly any image.
const minFreeInodes = 128

// fullDisks returns a warning for each full file system of the data directory. Its
// large parts may be mounts of their own.
func (n *node) fullDisks() (warnings []string) {
	var seen []unix.Fsid
	for _, part := range []string{"", "cluster", "engine", "images", "volumes"} {
		dir := filepath.Join(n.cfg.DataDir, part)
		var st unix.Statfs_t
		if err := unix.Statfs(dir, &st); err != nil || slices.Contains(seen, st.Fsid) {
			continue
		}
		if lack := shortage(&st); lack != "" {
			seen = append(seen, st.Fsid)
			warnings = append(warnings, fmt.Sprintf("the disk of %s is full (%s): `dhow system df` shows what takes the room, `dhow system prune` frees some", dir, lack))
		}
	}
	return warnings
}

// shortage says what a file system has run out of, or returns "". The text omits the
// current figure, because every change to it is sent to the managers. A total of 0
// means that there is no limit.
func shortage(st *unix.Statfs_t) string {
	switch {
	case st.Blocks > 0 && st.Bavail*uint64(st.Bsize) < minFreeBytes: //nolint:gosec // a block size is positive
		return fmt.Sprintf("less than %d MiB free", minFreeBytes>>20)
	case st.Files > 0 && st.Ffree < minFreeInodes:
		return fmt.Sprintf("fewer than %d inodes free", minFreeInodes)
	}
	return ""
}

// problems lists this node's current problems for its entry in the cluster.
func (n *node) problems() []string { return n.withDiskFull(n.network.Problems()) }

// warnings lists this node's current problems for local API clients.
func (n *node) warnings() []string {
	return n.withDiskFull(append(n.cluster.Problems(), n.network.Warnings()...))
}

func (n *node) withDiskFull(list []string) []string { return append(n.fullDisks(), list...) }
