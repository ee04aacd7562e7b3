package worker

import (
	"context"
	"testing"

	"github.com/moby/buildkit/client"
)

// lateTransfer is a cache with one context, which is released after the first prune.
type lateTransfer struct{ released, pruned bool }

func (c *lateTransfer) DiskUsage(context.Context, client.DiskUsageInfo) ([]*client.UsageInfo, error) {
	return []*client.UsageInfo{{InUse: !c.released}}, nil
}

func (c *lateTransfer) Prune(context.Context, chan client.UsageInfo, ...client.PruneInfo) error {
	c.pruned, c.released = c.released, true
	return nil
}

func TestAContextThatIsReleasedLateIsPruned(t *testing.T) {
	var cache lateTransfer
	if err := pruneContexts(t.Context(), &cache); err != nil || !cache.pruned {
		t.Errorf("pruned: %v, error: %v", cache.pruned, err)
	}
}
