package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"github.com/dhow-project/dhow/cluster/consensus"
)

// The error for a command that was not stored starts with the cause.
func TestAFullDiskIsSaidFirst(t *testing.T) {
	err := fmt.Errorf("store command: %w: %w", consensus.ErrOutcomeUnknown, &fs.PathError{Op: "write", Path: "/data/cluster/raft/1.wal", Err: syscall.ENOSPC})
	got := leadership(err)
	if want := "the disk of /data/cluster/raft is full: free space there; whether it was stored is not known"; got.Error() != want {
		t.Errorf("%v", got)
	}
	if !errors.Is(got, ErrLeaderLost) || !errors.Is(got, consensus.ErrOutcomeUnknown) {
		t.Errorf("kind of %#v", got)
	}
}
