package node

import (
	"context"
	"fmt"

	"github.com/dhow-project/dhow/cluster"
)

var errAlreadyMember = fmt.Errorf("this node is already part of a swarm. Use `dhow swarm leave` to leave this swarm and join another one: %w", cluster.ErrInSwarm)

// rejoin decides what `dhow swarm join` means on a member. opt.Remotes are host:port,
// and opt.Token may be empty. The caller holds transitionMu.
func (n *Node) rejoin(ctx context.Context, ms *membership, opt cluster.JoinOptions) error {
	if opt.Token != "" && ms.expiredAndCutOff() {
		return ms.rejoinExpired(ctx, opt)
	}
	return ms.lookAt(ctx, opt)
}
