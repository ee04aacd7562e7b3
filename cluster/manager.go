package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/dhow-project/dhow/cluster/address"
	"github.com/dhow-project/dhow/cluster/allocate"
	"github.com/dhow-project/dhow/cluster/consensus"
	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/cluster/seal"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/stack"
)

// Manager is one manager of the cluster.
type Manager struct {
	*deploy.Deployer // all changes to stacks

	cfg       Config
	log       *slog.Logger
	node      string
	store     *state.Store
	raft      *consensus.Log
	vault     *vault.Vault
	authority authority
	networks  allocate.Allocator
	formats   formats
	clones    clones
	termStart atomic.Pointer[time.Time] // nil unless this manager leads
	images    revisionImages

	write     *writer
	addresses *address.Allocator // guarded by write; nil unless this manager leads
}

// Open opens or bootstraps the replicated state. It returns after the log is replayed,
// so that no decision rests on a partial state.
func Open(cfg Config) (*Manager, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	dir := filepath.Join(cfg.DataDir, "cluster")
	id, err := loadIdentity(dir, cfg.NodeID)
	if err != nil {
		return nil, fmt.Errorf("open cluster state: %w", err)
	}
	if cfg.Seal == nil {
		ring, err := seal.Open(dir)
		if err != nil {
			return nil, fmt.Errorf("open cluster state: %w", err)
		}
		cfg.Seal, cfg.SealKeys = ring, ring.Export
	}
	store := state.New()
	raft, err := consensus.Open(consensus.Config{Dir: dir, ID: id.Node, Store: store, Log: cfg.Log, Stream: cfg.Stream, Join: cfg.Join, Witness: cfg.Witness})
	if err != nil {
		return nil, err
	}
	m := newManager(cfg, id.Node, store, raft)
	if err := m.store.Snapshot().Known(); err != nil {
		return nil, fmt.Errorf("open cluster state: %w", errors.Join(err, m.raft.Close()))
	}
	if !m.raft.Leading() {
		return m, nil // the leader, once there is one, writes what is missing
	}
	err = m.bootstrap(context.Background())
	later := errors.Is(err, ErrNotLeader) || (errors.Is(err, ErrLeaderLost) || durable.Full(err)) && m.Known() // every term repeats it
	if err != nil && !later {
		return nil, fmt.Errorf("bootstrap cluster: %w", errors.Join(err, m.raft.Close()))
	}
	return m, nil
}

func newManager(cfg Config, node string, store *state.Store, raft *consensus.Log) *Manager {
	m := &Manager{
		cfg: cfg, log: cfg.Log, node: node, store: store, raft: raft,
		vault:     vault.New(cfg.Seal, cfg.Log),
		authority: authority{cfg.Seal},
		networks:  allocate.Allocator{Subnets: cfg.Subnets, NewID: newHexID, Log: cfg.Log},
		write:     &writer{store: store, raft: raft, held: make(chan struct{}, 1)},
	}
	m.Deployer = deploy.New(deploy.Config{
		Node: node, Store: store, Writer: m.write, Vault: m.vault, Networks: m.networks, Log: cfg.Log,
		Environment: deploy.Environment{
			Host: cfg.Host, Ports: cfg.Ports, Images: cfg.Images, Resolver: cfg.Resolver, Volumes: cfg.Volumes, Inventory: cfg.Inventory,
		},
	})
	return m
}

// bootstrap creates the cluster's record, this node and the default network where they
// are missing.
func (m *Manager) bootstrap(ctx context.Context) error {
	if err := m.write.Lock(ctx); err != nil {
		return err
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	now := wallclock.Now().UnixNano()
	var changes []state.Change
	if snap.Cluster() == nil {
		changes = append(changes, state.Change{Cluster: &state.Cluster{ID: newID(), Created: now, Format: state.Format}})
	}
	if n := m.self(snap, now); n != nil {
		changes = append(changes, state.Change{Node: n})
	}
	if snap.Network(DefaultNetwork) == nil && m.cfg.Subnets != nil {
		n, err := m.networks.Network(snap, stack.Network{Name: DefaultNetwork, Driver: "bridge"}, allocate.Used(snap), now)
		if err != nil {
			return err
		}
		changes = append(changes, state.Change{Network: n})
	}
	m.formats.set(m.node, state.Format)
	_, err := m.write.Propose(ctx, append(changes, m.raiseFormat(snap)...))
	return err
}

// self returns the new record of this node, or nil if the stored one is up to date.
func (m *Manager) self(snap *state.Snapshot, now int64) *stack.Node {
	old := snap.Node(m.node)
	if old == nil {
		n := m.cfg.Node
		n.ID, n.Role, n.Created, n.Edits, n.Format = m.node, stack.RoleManager, now, 1, 0
		return &n
	}
	n := withFacts(*old, m.cfg.Node)
	n.Down, n.Fenced, n.Message = false, false, ""
	n.Addr, n.Gossip, n.Issuer = old.Addr, old.Gossip, old.Issuer // its session reports these
	n.DataAddr, n.MTU, n.Ranges, n.Addrs, n.Problems = old.DataAddr, old.MTU, old.Ranges, old.Addrs, old.Problems
	if sameNode(old, &n) {
		return nil
	}
	return &n
}

// Leading reports whether this manager leads, as far as it knows.
func (m *Manager) Leading() bool { return m.raft.Leading() }

// Leader returns the ID of the leader, or "" if it is unknown.
func (m *Manager) Leader() string { return m.raft.Leader() }

// LeaderChanged is closed when the result of Leader or Leading changes.
func (m *Manager) LeaderChanged() <-chan struct{} { return m.raft.LeaderChanged() }

// Known reports whether this manager has a copy of the state. One that has just joined
// has none yet.
func (m *Manager) Known() bool { return m.store.Snapshot().Cluster() != nil }

// RoleOf returns a node's role, or false if the node is not a member.
func (m *Manager) RoleOf(node string) (stack.Role, bool) {
	n := m.store.Snapshot().Node(node)
	if n == nil {
		return "", false
	}
	return n.Role, true
}

// Close stops consensus. No method may be called afterwards.
func (m *Manager) Close() error { return m.raft.Close() }

// ID is the ID of the cluster; containers carry it as a label.
func (m *Manager) ID() string {
	if c := m.store.Snapshot().Cluster(); c != nil {
		return c.ID
	}
	return ""
}

// NodeID is the ID of this node.
func (m *Manager) NodeID() string { return m.node }

// Changed returns a channel that is closed at the next change of the state.
// Take it before reading, so that no change is missed.
func (m *Manager) Changed() <-chan struct{} { return m.store.Changed() }

// Index is the index of the last change of the state.
func (m *Manager) Index() uint64 { return m.store.Snapshot().Index() }
