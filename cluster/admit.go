package cluster

import (
	"cmp"
	"context"
	"fmt"

	"github.com/dhow-project/dhow/cluster/allocate"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Admission is a request to join the cluster.
type Admission struct {
	Token        string             `json:"token"`
	CSR          []byte             `json:"csr"`  // PEM
	Node         stack.Node         `json:"node"` // its facts; Addr and Gossip are where it will listen
	Availability stack.Availability `json:"availability,omitempty"`
	Member       *identity.Proof    `json:"member,omitempty"` // set by a member that only needs a certificate
}

// Admit adds a node that presents a valid join token. A retry with the same key, after
// a lost answer, yields the same node.
func (m *Manager) Admit(ctx context.Context, a Admission) (Certificates, error) {
	if a.Member != nil {
		return m.readmit(ctx, a)
	}
	if err := m.checkAdmission(a); err != nil {
		return Certificates{}, err
	}
	if err := m.write.Lock(ctx); err != nil {
		return Certificates{}, fmt.Errorf("join: %w", err)
	}
	defer m.write.Unlock()
	c, err := m.swarmRecord()
	if err != nil {
		return Certificates{}, err
	}
	role, err := m.authority.roleOf(c, a.Token) // the token may have been rotated since the first check
	if err != nil {
		return Certificates{}, err
	}
	if err := checkSpec(NodeSpec{Role: role, Availability: a.Availability}); err != nil {
		return Certificates{}, fmt.Errorf("join: %w", err)
	}
	key, err := identity.RequestKey(a.CSR)
	if err != nil {
		return Certificates{}, fmt.Errorf("join: %w: %w", runtime.ErrInvalid, err)
	}
	snap := m.store.Snapshot()
	n := withFacts(joiningNode(snap, key, role), a.Node)
	n.Availability, n.Issuer, n.Key = a.Availability, c.CA.Digest, storedKey(snap, key)
	if n.Number == 0 {
		if n.Number, err = allocate.NodeNumber(snap); err != nil {
			return Certificates{}, fmt.Errorf("join: %w", err)
		}
	}
	if err := cmp.Or(checkRole(snap, &n), checkFormat(snap, &n, max(a.Node.Format, 1))); err != nil {
		return Certificates{}, fmt.Errorf("join: %w", err)
	}
	p, err := m.issueCertificates(c, &n, a.CSR)
	if err != nil {
		return Certificates{}, fmt.Errorf("join: %w", err)
	}
	if _, err := m.write.Propose(ctx, []state.Change{{Node: &n}}); err != nil {
		return Certificates{}, fmt.Errorf("join: %w", err)
	}
	m.formats.set(n.ID, a.Node.Format)
	m.log.Info("node admitted", "node", n.ID, "host", n.Hostname, "role", role, "addr", n.Addr)
	return p, nil
}

// joiningNode returns the record of an unfinished join with this key, or a new record.
func joiningNode(snap *state.Snapshot, key string, role stack.Role) stack.Node {
	for _, n := range snap.Nodes() {
		if n.Joining == key && n.Role == role {
			return *n
		}
	}
	return stack.Node{ID: newID(), Role: role, Created: wallclock.Now().UnixNano(), Edits: 1, Joining: key}
}

// checkAdmission runs without the write lock, so that unauthenticated requests can
// neither delay commands nor queue behind them.
func (m *Manager) checkAdmission(a Admission) error {
	c, err := m.swarmRecord()
	if err != nil {
		return err
	}
	if _, err := m.authority.roleOf(c, a.Token); err != nil {
		return err
	}
	if a.Node.Addr == "" {
		return fmt.Errorf("join: the machine does not say where it can be reached: %w", runtime.ErrInvalid)
	}
	if err := a.Node.CheckFacts(); err != nil {
		return fmt.Errorf("join: what the machine says of itself: %w: %w", err, runtime.ErrInvalid)
	}
	return nil
}

// Depart removes a node that leaves on its own. The node has removed its tasks itself.
func (m *Manager) Depart(ctx context.Context, node string) error {
	if err := m.write.Lock(ctx); err != nil {
		return err
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	n := snap.Node(node)
	if n == nil {
		return nil
	}
	if n.Role == stack.RoleManager {
		w := *n
		w.Role = stack.RoleWorker
		if err := checkRole(snap, &w); err != nil {
			return err
		}
	}
	if _, err := m.write.Propose(ctx, []state.Change{{Delete: &state.Key{Table: state.TableNode, Name: node}}}); err != nil {
		return err
	}
	m.log.Info("node left", "node", node)
	return nil
}

// managers returns the members of the Raft group.
func (m *Manager) managers() []Contact {
	snap := m.store.Snapshot()
	var out []Contact
	for _, v := range m.raft.Members() {
		if n := snap.Node(v.ID); n != nil {
			out = append(out, Contact(peer(n)))
		}
	}
	return out
}

// Peers returns all other nodes, sorted by ID.
func (m *Manager) Peers() []stack.Peer {
	var out []stack.Peer
	for _, n := range m.store.Snapshot().Nodes() {
		if n.ID != m.node {
			out = append(out, peer(n))
		}
	}
	return out
}

// AddrOf returns the address of a node's cluster port, or "".
func (m *Manager) AddrOf(node string) string {
	if n := m.store.Snapshot().Node(node); n != nil {
		return n.Addr
	}
	return ""
}

// ManagerIDs returns the IDs of all managers.
func (m *Manager) ManagerIDs() []string {
	var ids []string
	for _, n := range m.store.Snapshot().Nodes() {
		if peer(n).IsManager() {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func peer(n *stack.Node) stack.Peer {
	return stack.Peer{ID: n.ID, Hostname: n.Hostname, Addr: n.Addr, Gossip: n.Gossip, Role: string(n.Role), Down: n.Down}
}
