package cluster

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"

	"github.com/dhow-project/dhow/cluster/allocate"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// swarmRecord returns the cluster's record, or ErrInSwarm before `swarm init`.
func (m *Manager) swarmRecord() (*state.Cluster, error) {
	c := m.store.Snapshot().Cluster()
	if c == nil || !c.Open {
		return nil, fmt.Errorf("this machine is alone; `dhow swarm init` lets others join: %w", ErrInSwarm)
	}
	return c, nil
}

// OpenCluster lets other nodes join. It stores this node's addresses and, on the first
// call, creates the CA, the join tokens, the gossip key and the ingress network.
func (m *Manager) OpenCluster(ctx context.Context, self stack.Node, set Settings) error {
	if err := m.write.Lock(ctx); err != nil {
		return err
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	c := *snap.Cluster()
	n := withFacts(*snap.Node(m.node), self)
	n.Availability = self.Availability
	n.Edits++
	changes := []state.Change{{Node: &n}}
	if err := checkSettings(set); err != nil {
		return err
	}
	if !c.Open {
		if err := m.authority.generate(&c); err != nil {
			return err
		}
		c.Open, c.Settings = true, set
		c.Version++
		c.Updated = wallclock.Now().UnixNano()
		mesh, err := m.networks.EnsureIngress(snap, &c, c.Updated)
		if err != nil {
			return err
		}
		changes = append(append(changes, state.Change{Cluster: &c}), mesh...)
	}
	if n.Number == 0 {
		var err error
		if n.Number, err = allocate.NodeNumber(snap); err != nil {
			return err
		}
	}
	_, err := m.write.Propose(ctx, changes)
	return err
}

// Swarm describes the cluster, with its join tokens.
func (m *Manager) Swarm(context.Context) (Swarm, error) {
	c, err := m.swarmRecord()
	if err != nil {
		return Swarm{}, err
	}
	out := Swarm{ID: c.ID, Created: c.Created, Updated: c.Updated, Version: c.Version, Settings: c.Settings, Roots: c.CA.Roots}
	for _, n := range m.store.Snapshot().Nodes() {
		if n.Issuer != c.CA.Digest {
			out.RotationLeft++
		}
	}
	out.Rotating = len(c.CA.Cross) > 0
	if block, _ := pem.Decode(c.CA.Cert); block != nil {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			out.IssuerSubject, out.IssuerKey = cert.RawSubject, cert.RawSubjectPublicKeyInfo
		}
	}
	for _, t := range []struct {
		sealed []byte
		about  string
		to     *string
	}{{c.Tokens.Worker, aboutWorker, &out.WorkerToken}, {c.Tokens.Manager, aboutManager, &out.ManagerToken}} {
		plain, err := m.cfg.Seal.Open(t.sealed, t.about)
		if err != nil {
			return out, fmt.Errorf("join token: %w", err)
		}
		*t.to = string(plain)
	}
	return out, nil
}

// UpdateSwarm replaces the settings and the selected join tokens. It fails if version
// is neither 0 nor the record's current version.
func (m *Manager) UpdateSwarm(ctx context.Context, version uint64, set Settings, rotate RotateTokens) error {
	if err := checkSettings(set); err != nil {
		return err
	}
	return m.changeCluster(ctx, version, func(c *state.Cluster) error {
		c.Settings = set
		return m.authority.newTokens(c, rotate)
	})
}

// MinCertExpiry is the shortest allowed validity of node certificates.
const MinCertExpiry = identity.MinValidity

// maxTaskHistory is ample for debugging and keeps a service in a crash loop from
// filling the state.
const maxTaskHistory = 1000

func checkSettings(set Settings) error {
	switch {
	case set.CertExpiry != 0 && set.CertExpiry < MinCertExpiry:
		return fmt.Errorf("certificate expiry %s: at least %s: %w", set.CertExpiry, MinCertExpiry, runtime.ErrInvalid)
	case !slices.Contains([]string{"", "all", "none"}, set.Labels[WorkerRequests]):
		return fmt.Errorf("label %s=%s: use all or none: %w", WorkerRequests, set.Labels[WorkerRequests], runtime.ErrInvalid)
	case set.VNIFirst < 0 || set.VNILast < 0 || set.VNIFirst > allocate.MaxVNI || set.VNILast > allocate.MaxVNI || set.VNILast != 0 && set.VNILast < max(set.VNIFirst, 1) ||
		set.VNILast != 0 && set.VNIFirst == 0 && set.VNILast < state.DefaultVNIFirst:
		return fmt.Errorf("identifiers of networks %d to %d: use 1 to %d: %w", set.VNIFirst, set.VNILast, allocate.MaxVNI, runtime.ErrInvalid)
	case set.CertExpiry > stack.MaxDuration:
		return fmt.Errorf("certificate expiry %s: at most %s: %w", set.CertExpiry, stack.MaxDuration, runtime.ErrInvalid)
	case set.TaskHistory > maxTaskHistory:
		return fmt.Errorf("task history of %d: at most %d for each slot: %w", set.TaskHistory, maxTaskHistory, runtime.ErrInvalid)
	case set.DataPathPort < 0 || set.DataPathPort > 65535:
		return fmt.Errorf("data path port %d is not between 1 and 65535: %w", set.DataPathPort, runtime.ErrInvalid)
	}
	return nil
}

// changeCluster stores a change of the cluster's record.
func (m *Manager) changeCluster(ctx context.Context, version uint64, change func(*state.Cluster) error) error {
	if err := m.write.Lock(ctx); err != nil {
		return err
	}
	defer m.write.Unlock()
	old, err := m.swarmRecord()
	if err != nil {
		return err
	}
	if version != 0 && version != old.Version {
		return fmt.Errorf("the cluster's settings were changed meanwhile, look again: %w", runtime.ErrConflict)
	}
	c := *old
	if err := change(&c); err != nil {
		return err
	}
	c.Version++
	c.Updated = wallclock.Now().UnixNano()
	_, err = m.write.Propose(ctx, []state.Change{{Cluster: &c}})
	return err
}
