package node

import (
	"context"
	"math/rand/v2"
	"time"
)

// generationInterval returns the longest time for which a copy of a running node's disk
// can pass for the disk itself. Each generation is a Raft entry, so the interval grows
// with the cluster.
func generationInterval(nodes int) time.Duration {
	return max(10*time.Minute, time.Duration(nodes)*5*time.Second)
}

// outdateCopies advances the disk's generation regularly. Otherwise a copy that is
// months old could take over while a node that never restarted is off.
func (ms *membership) outdateCopies(ctx context.Context) error {
	for {
		interval := generationInterval(len(ms.client.View().Nodes))
		if !sleep(ctx, interval-rand.N(interval/2)) {
			return ctx.Err()
		}
		ms.n.machine.advance()
		ms.client.Refresh()
	}
}
