package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/dhow-project/dhow/cluster/consensus"
	"github.com/dhow-project/dhow/internal/durable"
)

// The error for a command that was not stored starts with the cause.
func TestAFullDiskIsSaidFirst(t *testing.T) {
	err := fmt.Errorf("store command: %w: %w", consensus.ErrOutcomeUnknown, &fs.PathError{Op: "write", Path: "/data/cluster/raft/1.wal", Err: syscall.ENOSPC})
	got := leadership(err)
	if text := durable.Explain(got); !strings.HasPrefix(text, "the disk of /data/cluster/raft is full") || !strings.HasSuffix(text, err.Error()) || strings.Contains(text, "leader") {
		t.Error(text)
	}
	if !errors.Is(got, ErrLeaderLost) || !errors.Is(got, consensus.ErrOutcomeUnknown) {
		t.Errorf("kind of %#v", got)
	}
}
