package node

import (
	"context"

	"github.com/dhow-project/dhow/cluster"
)

// lookAt handles a join on a member whose identity is in order.
func (ms *membership) lookAt(context.Context, cluster.JoinOptions) error { return errAlreadyMember }
