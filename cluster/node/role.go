package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// followView applies each new cluster view: this node's role, the managers'
// addresses, the gossip keys and the removal of nodes.
func (ms *membership) followView(ctx context.Context) error {
	known := map[string]stack.Role{}
	for {
		seen := ms.client.Changed()
		v := ms.client.View()
		for id := range known {
			if _, ok := v.Node(id); !ok {
				delete(known, id)
				ms.port.Drop(id)
				if g := ms.currentGossip(); g != nil {
					g.Forget(id)
				}
			}
		}
		again := false
		for _, n := range v.Nodes {
			if known[n.ID] == stack.RoleManager && n.Role != stack.RoleManager {
				if ms.isVoter(n.ID) {
					again = true // still a voter, so the quorum may need it
					continue
				}
				ms.port.Drop(n.ID, port.ProtoRaft) // other protocols stay connected
			}
			known[n.ID] = n.Role
		}
		if self, ok := v.Node(ms.node); ok {
			if err := ms.ensureRole(ctx, self.Role); err != nil && ctx.Err() == nil {
				ms.log.Warn("follow the role of this node", "role", self.Role, "error", err)
				again = true
			}
			if err := ms.saveManagers(v); err != nil {
				ms.log.Warn("remember the managers", "error", err)
			}
		}
		if g := ms.currentGossip(); g != nil && len(v.Keys) > 0 {
			if err := g.SetKeys(v.Keys); err != nil {
				ms.log.Warn("keys of the gossip", "error", err)
			}
		}
		var retry <-chan time.Time
		if again {
			retry = time.After(time.Second)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-seen:
		case <-retry:
		}
	}
}

// ensureRole promotes or demotes this node to match role.
func (ms *membership) ensureRole(ctx context.Context, role stack.Role) error {
	m := ms.currentManager()
	switch {
	case role == stack.RoleManager && m == nil:
		return ms.promote(ctx)
	case role == stack.RoleWorker && m != nil:
		return ms.demote(ctx)
	}
	return nil
}

// promote makes this node a manager. It gets a manager's certificate and keys, then
// opens an empty state for the leader to fill.
func (ms *membership) promote(ctx context.Context) error {
	p, err := ms.renew(ctx)
	if err != nil {
		return err
	}
	if p.Role != stack.RoleManager {
		return fmt.Errorf("the certificate is for a %s: %w", p.Role, runtime.ErrUnavailable)
	}
	if err := ms.n.ring.Import(p.Seal); err != nil {
		return err
	}
	if err := ms.removeState(); err != nil { // the node may have been a manager before
		return err
	}
	if err := ms.setRole(stack.RoleManager); err != nil {
		return err
	}
	if err := ms.openManager(ctx); err != nil {
		return err
	}
	ms.startManager(ms.currentManager())
	ms.log.Info("this node is a manager now")
	return nil
}

// demote makes this node a worker. The leader issues the worker certificate only
// after it has removed the node from the Raft voters.
func (ms *membership) demote(ctx context.Context) error {
	p, err := ms.renew(ctx)
	if err != nil {
		return err
	}
	if p.Role != stack.RoleWorker {
		return fmt.Errorf("the certificate is for a %s: %w", p.Role, runtime.ErrUnavailable)
	}
	if err := ms.setRole(stack.RoleWorker); err != nil {
		return err
	}
	err = errors.Join(ms.closeManager(), ms.removeState(), ms.n.ring.Forget())
	ms.log.Info("this node is a worker now")
	return err
}

func (ms *membership) setRole(role stack.Role) error {
	return ms.updateRecord(func(m *memberRecord) { m.Role = role })
}
