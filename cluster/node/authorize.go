package node

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/stack"
)

// authorize admits nobody while this machine may be a clone.
func (ms *membership) authorize(p identity.Peer, proto string) error {
	if !ms.standing().mayConnect() {
		return errors.New(ms.identityProblem())
	}
	return ms.checkPeer(p, proto)
}

// checkPeer admits the nodes on this cluster's node list, and only managers to Raft.
// A node that has just joined has no list yet and admits any peer with a cluster
// certificate; at that point it holds nothing of value.
func (ms *membership) checkPeer(p identity.Peer, proto string) error {
	if p.Cluster != ms.cluster {
		return fmt.Errorf("node %s is of cluster %s, this one is %s", p.Node, p.Cluster, ms.cluster)
	}
	role, known := ms.roleOf(p)
	if proto == port.ProtoRaft && p.Role == stack.RoleManager && role != stack.RoleManager {
		ms.oldCopies.noteUnknownManager(ms.currentManager())
	}
	switch {
	case proto == port.ProtoRaft && ms.isVoter(p.Node):
		return nil // a demoted voter may have to vote for its own removal
	case !known && !ms.locator.vouchesFor(p, proto):
		return fmt.Errorf("node %s is not of this cluster", p.Node)
	case proto == port.ProtoRaft && role != stack.RoleManager:
		return fmt.Errorf("node %s is no manager", p.Node)
	}
	return nil
}

// roleOf looks up a peer's role in the node list.
func (ms *membership) roleOf(p identity.Peer) (stack.Role, bool) {
	if m := ms.upToDateManager(); m != nil {
		return m.RoleOf(p.Node)
	}
	c := ms.dispatchClient()
	if c == nil {
		return ms.presumedRole(p), true // the membership is still opening
	}
	v := c.View()
	if len(v.Nodes) == 0 {
		return ms.presumedRole(p), true
	}
	n, ok := v.Node(p.Node)
	return n.Role, ok
}

// isVoter reports whether a node is a Raft voter, regardless of its current role.
func (ms *membership) isVoter(node string) bool {
	m := ms.currentManager()
	return m != nil && m.Votes(node)
}

// presumedRole returns a peer's role while there is no node list. Only the managers
// in the member record count as managers. A demoted node keeps its manager
// certificate for a while, and must not be the one to fill an empty state.
func (ms *membership) presumedRole(p identity.Peer) stack.Role {
	m := ms.record()
	if m != nil && len(m.Managers) > 0 && !slices.ContainsFunc(m.Managers, func(c managerAddr) bool { return c.ID == p.Node }) {
		return stack.RoleWorker
	}
	return p.Role
}

// isManager reports whether a peer is a manager, as far as this node knows.
func (ms *membership) isManager(p identity.Peer) bool {
	role, known := ms.roleOf(p)
	return known && role == stack.RoleManager
}
