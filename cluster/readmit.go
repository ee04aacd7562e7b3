package cluster

import (
	"context"
	"fmt"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// joinAsNew is safe advice in a leader's answer, because the leader has the state.
const joinAsNew = "to join as a new node, run `dhow swarm leave --force` here, which keeps the volumes, and repeat this command"

// readmit renews the certificate of a member that can no longer connect with it. The
// join token grants the access, and the old key proves which node asks.
func (m *Manager) readmit(ctx context.Context, a Admission) (Certificates, error) {
	c, err := m.swarmRecord()
	if err != nil {
		return Certificates{}, err
	}
	granted, err := m.authority.roleOf(c, a.Token)
	if err != nil {
		return Certificates{}, err
	}
	if a.Member.Cluster != c.ID { // no advice to leave: the machine may hold that cluster's state
		return Certificates{}, fmt.Errorf("this node is a member of another cluster; use that one's token and address: %w", runtime.ErrConflict)
	}
	who, err := a.Member.Verify(a.CSR, c.CA.Roots)
	if err != nil {
		return Certificates{}, fmt.Errorf("this node was removed, or its data is older than the last rotation of the authority; %s: %w", joinAsNew, err)
	}
	if err := m.Verify(ctx); err != nil {
		return Certificates{}, err
	}
	n := m.store.Snapshot().Node(who.Node)
	if err := checkReadmission(n, granted); err != nil {
		return Certificates{}, err
	}
	m.log.Info("node renews its certificate with the join token", "node", n.ID, "host", n.Hostname)
	return m.renew(c, n, a.CSR)
}

// checkReadmission decides whether a token for a role may renew the certificate of n,
// which is nil if the node was removed.
func checkReadmission(n *stack.Node, granted stack.Role) error {
	switch {
	case n == nil:
		return fmt.Errorf("this node was removed from the cluster; %s: %w", joinAsNew, runtime.ErrForbidden)
	case n.Role == stack.RoleManager && granted != stack.RoleManager:
		return fmt.Errorf("node %s is a manager; use the token that `dhow swarm join-token manager` prints: %w", n.DisplayName(), runtime.ErrForbidden)
	case !n.Down:
		return fmt.Errorf("node %s is up; try again when `dhow node ls` shows it as down. A clone of it cannot have its ID; %s: %w", n.DisplayName(), joinAsNew, runtime.ErrUnavailable)
	}
	return nil
}

// storedKey returns the value for Node.Key, which states before format 3 lack.
func storedKey(snap *state.Snapshot, key string) string {
	if snap.Format() < 3 {
		return ""
	}
	return key
}

// KeyOf returns the digest of the key that a node last reported, or "".
func (m *Manager) KeyOf(node string) string {
	if n := m.store.Snapshot().Node(node); n != nil {
		return n.Key
	}
	return ""
}
