package cluster

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// MaxManagers limits the number of managers, because every command waits for the disks
// of a majority.
const MaxManagers = 7

// Nodes returns all nodes, by host name and ID.
func (m *Manager) Nodes(context.Context) ([]NodeStatus, error) {
	var out []NodeStatus
	snap := m.store.Snapshot()
	members, issuers, skews := m.raftMembers(), issuersOf(snap.Cluster()), countSkews(snap.Nodes())
	for _, n := range snap.Nodes() {
		out = append(out, skews.attribute(m.nodeStatus(snap, n, members, issuers)))
	}
	slices.SortFunc(out, func(a, b NodeStatus) int {
		return cmp.Or(strings.Compare(a.Hostname, b.Hostname), strings.Compare(a.ID, b.ID))
	})
	return out, nil
}

// Node finds a node by ID, "self", host name or the unique beginning of an ID.
func (m *Manager) Node(_ context.Context, ref string) (NodeStatus, error) {
	snap := m.store.Snapshot()
	n, err := findNode(snap, ref, m.node)
	if err != nil {
		return NodeStatus{}, err
	}
	s := m.nodeStatus(snap, n, m.raftMembers(), issuersOf(snap.Cluster()))
	if s.Leader || len(s.Problems) > 0 { // counting reads every node
		s = countSkews(snap.Nodes()).attribute(s)
	}
	return s, nil
}

func (m *Manager) nodeStatus(snap *state.Snapshot, n *stack.Node, voters map[string]bool, issuers map[string]Certificate) NodeStatus {
	s := NodeStatus{Node: *n, Version: n.Edits, Updated: max(n.Created, n.Since), Leader: m.raft.Leader() == n.ID,
		Reachable: voters[n.ID] && !n.Down, Certificate: issuers[n.Issuer]}
	s.Problems = slices.Concat(s.Problems, m.clones.problems(n.ID, time.Now()))
	if n.ID == m.node && m.cfg.DiskProblems != nil {
		unstored := slices.DeleteFunc(m.cfg.DiskProblems(), func(p string) bool { return slices.Contains(n.Problems, p) })
		s.Problems = slices.Concat(unstored, s.Problems)
	}
	if n.Role == stack.RoleManager && s.Message == "" {
		s.Message = tooOld(snap, n, m.formats.get(n.ID))
	}
	return s
}

// issuersOf returns the cluster's root certificates by digest.
func issuersOf(c *state.Cluster) map[string]Certificate {
	out := map[string]Certificate{}
	if c == nil || c.CA == nil {
		return out
	}
	for rest := c.CA.Roots; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return out
		}
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			out[identity.Digest(cert)] = Certificate{Roots: c.CA.Roots, IssuerSubject: cert.RawSubject, IssuerKey: cert.RawSubjectPublicKeyInfo}
		}
	}
}

// raftMembers returns the set of nodes in the Raft group.
func (m *Manager) raftMembers() map[string]bool {
	out := map[string]bool{}
	for _, v := range m.raft.Members() {
		out[v.ID] = true
	}
	return out
}

// Votes reports whether a node is in the Raft group. A demoted or removed node stays
// in it until the leader has taken it out.
func (m *Manager) Votes(node string) bool { return m.raftMembers()[node] }

// findNode resolves an ID, an ID prefix, a host name or "self".
func findNode(snap *state.Snapshot, ref, self string) (*stack.Node, error) {
	if ref == "self" {
		ref = self
	}
	found := snap.FindNodes(ref)
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return nil, fmt.Errorf("node %s: %w", ref, runtime.ErrNotFound)
	}
	return nil, fmt.Errorf("node %s: %d nodes are called so, use the ID: %w", ref, len(found), runtime.ErrInvalid)
}

// UpdateNode replaces the spec of a node. It fails if version is neither 0 nor the
// record's current version.
func (m *Manager) UpdateNode(ctx context.Context, ref string, version uint64, spec NodeSpec) error {
	if err := m.write.Lock(ctx); err != nil {
		return fmt.Errorf("node %s: %w", ref, err)
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	old, err := findNode(snap, ref, m.node)
	if err != nil {
		return err
	}
	n := *old
	if version != 0 && version != n.Edits {
		return fmt.Errorf("node %s: it was changed meanwhile, look again: %w", n.DisplayName(), runtime.ErrConflict)
	}
	if err := checkSpec(spec); err != nil {
		return fmt.Errorf("node %s: %w", n.DisplayName(), err)
	}
	for key, value := range spec.Labels {
		if before, ok := old.Labels[key]; ok && before == value {
			continue // it may predate the validation of labels
		}
		if err := stack.CheckNodeLabel(key, value); err != nil {
			return fmt.Errorf("node %s: %w: %w", n.DisplayName(), err, runtime.ErrInvalid)
		}
	}
	n.Labels, n.Availability, n.Role = maps.Clone(spec.Labels), spec.Availability, spec.Role
	if n.Role != old.Role {
		if err := cmp.Or(checkRole(snap, &n), checkFormat(snap, &n, m.formats.get(n.ID))); err != nil {
			return fmt.Errorf("node %s: %w", n.DisplayName(), err)
		}
	}
	n.Edits++
	if _, err := m.write.Propose(ctx, []state.Change{{Node: &n}}); err != nil {
		return fmt.Errorf("node %s: %w", n.DisplayName(), err)
	}
	m.log.Info("node changed", "node", n.ID, "role", n.Role, "availability", n.Availability)
	return nil
}

func checkSpec(spec NodeSpec) error {
	if spec.Role != stack.RoleManager && spec.Role != stack.RoleWorker {
		return fmt.Errorf("role %q: use manager or worker: %w", spec.Role, runtime.ErrInvalid)
	}
	if a := spec.Availability; a != stack.Active && a != stack.Paused && a != stack.Drain {
		return fmt.Errorf("availability %q: use active, pause or drain: %w", a, runtime.ErrInvalid)
	}
	return nil
}

// checkRole refuses a promotion beyond MaxManagers, and a demotion that would leave no
// quorum.
func checkRole(snap *state.Snapshot, n *stack.Node) error {
	managers, up := 0, 0
	for _, other := range snap.Nodes() {
		if other.ID != n.ID && other.Role == stack.RoleManager {
			managers++
			if !other.Down {
				up++
			}
		}
	}
	switch {
	case n.Role == stack.RoleManager && managers+1 > MaxManagers:
		return fmt.Errorf("there are %d managers already, and more than %d only slow each other down; let it be a worker (`dhow swarm join-token worker`), or demote another manager first: %w",
			managers, MaxManagers, runtime.ErrInvalid)
	case n.Role == stack.RoleManager:
		return nil
	case managers == 0:
		return fmt.Errorf("it is the last manager; promote another node first: %w", runtime.ErrConflict)
	case up < managers/2+1:
		return fmt.Errorf("of the %d managers that would be left only %d answer, which is no majority: %w", managers, up, runtime.ErrConflict)
	}
	return nil
}

// RemoveNode removes a node, whose certificate is refused from then on. Removing a
// manager or a live node needs force.
func (m *Manager) RemoveNode(ctx context.Context, ref string, force bool) error {
	if err := m.write.Lock(ctx); err != nil {
		return fmt.Errorf("remove node %s: %w", ref, err)
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	n, err := findNode(snap, ref, m.node)
	switch {
	case err != nil:
		return err
	case n.ID == m.node:
		return fmt.Errorf("node %s is the one that decides now; leave the cluster on it, or ask another manager: %w", n.DisplayName(), runtime.ErrConflict)
	case n.Role == stack.RoleManager && !force:
		return fmt.Errorf("node %s is a manager; demote it first, or use force: %w", n.DisplayName(), runtime.ErrConflict)
	case !n.Down && !force:
		return fmt.Errorf("node %s is up; `dhow swarm leave` on it, or use force: %w", n.DisplayName(), runtime.ErrConflict)
	}
	if n.Role == stack.RoleManager {
		w := *n
		w.Role = stack.RoleWorker
		if err := checkRole(snap, &w); err != nil {
			return fmt.Errorf("node %s: %w", n.DisplayName(), err)
		}
	}
	if _, err := m.write.Propose(ctx, []state.Change{{Delete: &state.Key{Table: state.TableNode, Name: n.ID}}}); err != nil {
		return fmt.Errorf("remove node %s: %w", n.DisplayName(), err)
	}
	m.log.Info("node removed", "node", n.ID, "force", force)
	return nil
}

// Hello stores the facts that a node reports, and marks it as up. It refuses unknown
// nodes and invalid facts. A node that reports no address keeps the stored one,
// because the failure detector skips nodes without an address.
func (m *Manager) Hello(ctx context.Context, facts stack.Node) error {
	if err := facts.CheckFacts(); err != nil {
		return fmt.Errorf("node %s: what it says of itself: %w: %w", facts.ID, err, runtime.ErrInvalid)
	}
	if err := m.write.Lock(ctx); err != nil {
		return fmt.Errorf("node %s: %w", facts.ID, err)
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	old := snap.Node(facts.ID)
	if old == nil {
		return fmt.Errorf("node %s is not of this cluster: %w", facts.ID, runtime.ErrForbidden)
	}
	n := withFacts(*old, facts)
	if err := recordMachine(snap, &n, facts.Machine); err != nil {
		return err
	}
	n.Joining, n.Key = "", storedKey(snap, facts.Key)
	n.Addr, n.Gossip = cmp.Or(n.Addr, old.Addr), cmp.Or(n.Gossip, old.Gossip)
	if n.Down {
		n.Down, n.Fenced, n.Message, n.Since = false, false, "", wallclock.Now().UnixNano()
	}
	m.formats.set(n.ID, facts.Format)
	if why := tooOld(snap, &n, m.formats.get(n.ID)); why != "" && n.Role == stack.RoleManager {
		m.log.Warn("manager with an old program", "node", n.ID, "host", n.Hostname, "why", why)
	}
	changes := m.networks.MoveIngress(snap, &n)
	if !sameNode(old, &n) {
		changes = append(changes, state.Change{Node: &n})
	}
	_, err := m.write.Propose(ctx, append(changes, m.raiseFormat(snap)...))
	return err
}

// withFacts returns n with the fields that the node itself reports.
func withFacts(n, facts stack.Node) stack.Node {
	n.Hostname, n.OS, n.Architecture, n.Version = facts.Hostname, facts.OS, facts.Architecture, facts.Version
	n.NanoCPUs, n.Memory, n.Generic, n.EngineLabels = facts.NanoCPUs, facts.Memory, facts.Generic, facts.EngineLabels
	n.Addr, n.Gossip, n.Issuer = facts.Addr, facts.Gossip, facts.Issuer
	n.DataAddr, n.MTU, n.Ranges, n.Addrs, n.Problems = facts.DataAddr, facts.MTU, facts.Ranges, facts.Addrs, facts.Problems
	return n
}

func sameNode(a, b *stack.Node) bool { return reflect.DeepEqual(a, b) }
