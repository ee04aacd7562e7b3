package node

import (
	"context"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/stack"
)

// Directory returns the directory of the named network, or that of the published
// ports for "". It returns nil if there is none. Equal pointers mean equal content.
func (n *Node) Directory(network string) *stack.Directory {
	ms := n.current()
	if ms.standing() != confirmed {
		return nil
	}
	return ms.client.Directory(network)
}

// View returns the cluster view that the leader last sent, and false on a solo node.
// A machine that may be a clone gets no view, which keeps it out of the overlay.
func (n *Node) View() (dispatch.View, bool) {
	ms := n.current()
	if s := ms.standing(); s != confirmed {
		return dispatch.View{}, s != refused
	}
	return ms.client.View(), ms.record() != nil
}

// EnterNetwork allocates a standalone container's addresses in an overlay network
// and announces them to the network's nodes. It is idempotent, and retries across
// leader changes until ctx ends.
func (n *Node) EnterNetwork(ctx context.Context, e stack.Endpoint) (stack.Endpoint, error) {
	return n.current().attach(ctx, e)
}

// LeaveNetwork detaches a standalone container from an overlay network.
func (n *Node) LeaveNetwork(ctx context.Context, id, network string) error {
	return n.current().detach(ctx, id, network)
}
