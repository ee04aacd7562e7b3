package cluster

import (
	"context"
	"fmt"

	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Certificates is the leader's answer to a join or a renewal: the node's certificate
// and the keys for its role.
type Certificates struct {
	Cluster     string     `json:"cluster"`
	Node        string     `json:"node"`
	Role        stack.Role `json:"role"`
	Certificate []byte     `json:"certificate"` // PEM, with intermediates
	Roots       []byte     `json:"roots"`       // PEM
	Gossip      [][]byte   `json:"gossip"`      // keys, the one in use first
	Seal        []byte     `json:"seal,omitempty"`
	Managers    []Contact  `json:"managers"`
}

// Contact is a stack.Peer in the encoding of the join protocol, which uses other
// JSON keys than the API and includes the gossip address.
type Contact struct {
	ID, Hostname, Addr, Gossip, Role string
	Down                             bool
	Self                             bool `json:"-"`
}

// Renew issues a new certificate for the node's current role.
func (m *Manager) Renew(_ context.Context, node string, csr []byte) (Certificates, error) {
	c, err := m.swarmRecord()
	if err != nil {
		return Certificates{}, err
	}
	n := m.store.Snapshot().Node(node)
	if n == nil {
		return Certificates{}, fmt.Errorf("node %s is not of this cluster: %w", node, runtime.ErrForbidden)
	}
	return m.renew(c, n, csr)
}

func (m *Manager) renew(c *state.Cluster, n *stack.Node, csr []byte) (Certificates, error) {
	if n.Role == stack.RoleWorker && m.raftMembers()[n.ID] {
		return Certificates{}, fmt.Errorf("node %s still has a vote: %w", n.DisplayName(), runtime.ErrUnavailable)
	}
	p, err := m.issueCertificates(c, n, csr)
	if err != nil {
		return p, fmt.Errorf("renew the certificate of %s: %w", n.DisplayName(), err)
	}
	return p, nil
}

func (m *Manager) issueCertificates(c *state.Cluster, n *stack.Node, csr []byte) (Certificates, error) {
	ca, err := m.authority.openCA(c)
	if err != nil {
		return Certificates{}, err
	}
	p := Certificates{Cluster: c.ID, Node: n.ID, Role: n.Role, Roots: ca.Roots, Managers: m.managers()}
	validity := c.Settings.CertExpiry
	if validity == 0 {
		validity = identity.DefaultValidity
	}
	if p.Certificate, err = ca.Sign(csr, identity.Peer{Node: n.ID, Cluster: c.ID, Role: n.Role}, validity, wallclock.Now()); err != nil {
		return p, fmt.Errorf("%w: %w", runtime.ErrInvalid, err)
	}
	if p.Gossip, err = m.GossipKeys(); err != nil {
		return p, err
	}
	if n.Role == stack.RoleManager && m.cfg.SealKeys != nil {
		p.Seal, err = m.cfg.SealKeys()
	}
	return p, err
}

// GossipKeys returns the gossip keys, the primary first. A standalone node has none.
func (m *Manager) GossipKeys() ([][]byte, error) {
	c := m.store.Snapshot().Cluster()
	if c == nil {
		return nil, nil
	}
	var out [][]byte
	for _, sealed := range c.Gossip {
		key, err := m.cfg.Seal.Open(sealed, aboutGossip)
		if err != nil {
			return nil, fmt.Errorf("key of the gossip: %w", err)
		}
		out = append(out, key)
	}
	return out, nil
}

// RotateCA starts to replace the root certificate. The rotation ends when every node
// has a certificate from the new root.
func (m *Manager) RotateCA(ctx context.Context, opt RotateCA) error {
	if len(opt.Cert) > 0 || len(opt.Key) > 0 {
		return fmt.Errorf("a root made elsewhere cannot be used yet; leave it out to have one made: %w", runtime.ErrInvalid)
	}
	return m.changeCluster(ctx, 0, func(c *state.Cluster) error {
		ca, err := m.authority.openCA(c)
		if err != nil {
			return err
		}
		if ca, err = ca.Rotate(wallclock.Now()); err != nil {
			return err
		}
		if c.CA, err = m.authority.sealCA(ca); err != nil {
			return err
		}
		return m.authority.newTokens(c, RotateTokens{Worker: true, Manager: true})
	})
}

// finishRotation drops the old roots once no node depends on them.
func (m *Manager) finishRotation(ctx context.Context) error {
	return m.follow(ctx, "rotate certificates", func(snap *state.Snapshot) (bool, error) {
		c := snap.Cluster()
		if c == nil || c.CA == nil || len(c.CA.Cross) == 0 {
			return false, nil
		}
		for _, n := range snap.Nodes() {
			if n.Issuer != c.CA.Digest {
				return false, nil
			}
		}
		return false, m.changeCluster(ctx, c.Version, func(c *state.Cluster) error {
			ca, err := m.authority.openCA(c)
			if err != nil {
				return err
			}
			c.CA, err = m.authority.sealCA(ca.Finish())
			return err
		})
	})
}
