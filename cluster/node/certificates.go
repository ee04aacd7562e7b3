package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// minRenewInterval is the minimum time between two renewals.
const minRenewInterval = 2 * time.Second

// clockPollInterval bounds how late a renewal is after the wall clock has jumped.
const clockPollInterval = time.Minute

// renewCertificates renews the node certificate before it expires, and immediately
// when the cluster's root certificates change.
func (ms *membership) renewCertificates(ctx context.Context) error {
	for {
		seen, installed := ms.client.Changed(), ms.n.id.Changed()
		at := ms.n.id.RenewAt()
		if v := ms.client.View(); v.Roots != "" && v.Roots != cluster.RootsDigest(ms.n.id.Roots()) {
			at = time.Now()
		}
		// Wake up regularly, because the wall clock may jump during the wait.
		timer := time.NewTimer(min(time.Until(at), clockPollInterval))
		select {
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-seen:
		case <-installed:
		case <-timer.C:
			if time.Now().Before(at) {
				break
			}
			if _, err := ms.renew(ctx); err != nil && ctx.Err() == nil {
				ms.log.Warn("renew the certificate", "error", err, "expires", ms.n.id.Expiry())
			}
			if !sleep(ctx, minRenewInterval) { // also after a success: the leader may be a rotation behind
				timer.Stop()
				return ctx.Err()
			}
		}
		timer.Stop()
	}
}

// renew requests a new certificate from the leader and installs it.
func (ms *membership) renew(ctx context.Context) (cluster.Papers, error) {
	csr, err := ms.n.id.NewCSR()
	if err != nil {
		return cluster.Papers{}, err
	}
	limited, cancel := context.WithTimeout(ctx, 3*requestTimeout)
	defer cancel()
	var p cluster.Papers
	if m := ms.currentManager(); m != nil && m.Leading() {
		p, err = m.Renew(limited, ms.node, csr)
	} else {
		err = ms.callLeader(limited, renewPath, renewRequest{CSR: csr}, &p)
	}
	if err != nil {
		return p, err
	}
	if err := ms.n.id.Install(p.Certificate, p.Roots); err != nil {
		return p, err
	}
	ms.client.Refresh() // the leader learns the issuer
	ms.log.Info("certificate renewed", "role", p.Role, "expires", ms.n.id.Expiry())
	return p, nil
}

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

// updateRecord applies change and rewrites member.json if the record differs.
func (ms *membership) updateRecord(change func(*memberRecord)) error {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	m := *ms.member
	change(&m)
	if m.equal(ms.member) {
		return nil
	}
	if err := writeMember(ms.n.dir, &m); err != nil {
		return err
	}
	ms.member = &m
	return nil
}

func (m *memberRecord) equal(o *memberRecord) bool {
	a, b := *m, *o
	a.Managers, b.Managers = nil, nil
	return slices.Equal(m.Managers, o.Managers) && fmt.Sprint(a) == fmt.Sprint(b)
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
