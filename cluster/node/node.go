package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/seal"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/runtime/agent"
	"github.com/dhow-project/dhow/stack"
)

// Config configures a Node.
type Config struct {
	DataDir    string
	Facts      stack.Node     // describes this machine; the Node fills in ID, Role and the like
	Manager    cluster.Config // used while this node is a manager: Subnets, Images, Volumes, Host
	GossipPort int            // 0: DefaultGossipPort
	Log        *slog.Logger

	// Hardware and Boot tell this machine from its clones. Boot changes with a reboot,
	// but not with a restart of the daemon.
	Hardware Hardware
	Boot     string

	// Agent runs this machine's tasks until ctx ends.
	Agent func(ctx context.Context, node, cluster string, source agent.Source) error
	// Statuses reads the statuses of a stack's tasks from this machine's containers.
	Statuses func(ctx context.Context, stack string) (map[string]stack.TaskStatus, error)
	// Lease is the path of the file that limits how long containers of exclusive
	// services may run (see package lease).
	Lease string
	// Drop removes the containers of a cluster's tasks from this machine.
	Drop func(ctx context.Context, cluster string) error
	// Inventory lists the local images (IDs, digests and names) and volumes, sorted. It
	// is called again after Refresh.
	Inventory func() (images, volumes []string, err error)
	// Disk identifies the named volumes. It is called together with Inventory.
	Disk func() *stack.Disk
	// TakeImage fetches an image from other nodes.
	TakeImage func(ctx context.Context, i cluster.StackImage) error
	// Plain lists the IDs of the local standalone containers (those without a task) that
	// are attached to overlay networks. Nil means that there will never be any.
	Plain func() []string
	// PortsTaken returns a message for each of the ports that a host process outside any
	// container has bound. It may be nil.
	PortsTaken func([]stack.Port) []string
	// MTU returns the MTU in bytes of the link that has the address, or 0 if no link has
	// it. It may be nil.
	MTU func(netip.Addr) int
	// Ranges lists the prefixes that the host uses or has routes to, excluding container
	// networks. It may be nil.
	Ranges func() ([]netip.Prefix, error)
	// Addrs lists the host addresses that other nodes may see, excluding those of
	// container bridges. It may be nil.
	Addrs func() ([]netip.Addr, error)
	// Problems lists host settings that block container traffic. It may be nil.
	Problems func() []string
	// Tunnel lets the node probe the VXLAN port. It may be nil.
	Tunnel Tunnel
	// Ours reports whether an interface belongs to a container network. It may be nil.
	Ours func(name string) bool
	// Discovery lets a node that has lost its cluster broadcast on the local link.
	Discovery bool
	// LookupHost resolves a host name. Nil means the system's resolver.
	LookupHost func(ctx context.Context, host string) ([]string, error)
}

// Node runs this machine as a member of a cluster.
type Node struct {
	cfg  Config
	log  *slog.Logger
	dir  string // DataDir/node: identity, keys, member.json
	id   *identity.Store
	ring *seal.Ring

	machine *machine

	transitionMu sync.Mutex      // serialises Init, Join and Leave
	transitions  chan transition // read by Run
	linksChanged chan struct{}   // capacity 1: links, addresses or routes have changed
	problems     problemSet

	mu         sync.Mutex // guards what follows
	membership *membership
	handler    http.Handler  // serves routes that this package does not know; may be nil
	changed    chan struct{} // closed and replaced when the state or the view changes
}

// transition is the work between two memberships. Its do function opens the next one.
type transition struct {
	do   func(ctx context.Context) error
	done chan error
}

// Open loads the node's identity and opens its membership. Nothing runs before Run.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.GossipPort == 0 {
		cfg.GossipPort = DefaultGossipPort
	}
	if cfg.LookupHost == nil {
		cfg.LookupHost = net.DefaultResolver.LookupHost
	}
	cfg.Facts.Format = state.Format
	n := &Node{cfg: cfg, log: cfg.Log, dir: filepath.Join(cfg.DataDir, "node"), transitions: make(chan transition), linksChanged: make(chan struct{}, 1), changed: make(chan struct{})}
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return nil, err
	}
	n.machine = newMachine(filepath.Join(n.dir, "machine.json"), cfg.Hardware, n.log)
	var err error
	if n.id, err = identity.OpenStore(n.dir, identity.CurrentKeys(n.currentKey)); err != nil {
		return nil, fmt.Errorf("identity of this node: %w", err)
	}
	if n.ring, err = seal.Open(n.dir); err != nil {
		return nil, fmt.Errorf("keys of this node: %w", err)
	}
	m, err := readMember(n.dir)
	if err != nil {
		return nil, n.withRepair(err)
	}
	return n, n.startMembership(ctx, m)
}

// startMembership opens the membership that m describes and makes it current.
func (n *Node) startMembership(ctx context.Context, m *memberRecord) error {
	if err := n.removeStaleFiles(m); err != nil {
		return err
	}
	ms, err := n.openMembership(ctx, m)
	if err != nil {
		return err
	}
	n.mu.Lock()
	n.membership = ms
	n.mu.Unlock()
	n.notify()
	return nil
}

// removeStaleFiles deletes files that contradict m. A join, leave or demotion
// changes several files, and a crash can interrupt it between any two.
func (n *Node) removeStaleFiles(m *memberRecord) error {
	switch {
	case m == nil:
		if _, certified := n.id.Self(); certified { // left by an unfinished join
			return n.id.Clear()
		}
	case m.Entering:
		if err := errors.Join(os.RemoveAll(n.stateDir()), durable.Remove(filepath.Join(n.dir, "assignments.json"))); err != nil {
			return fmt.Errorf("enter the cluster: %w", err)
		}
		m.Entering = false
		return writeMember(n.dir, m)
	case m.Role == stack.RoleWorker: // it may have been a manager
		return errors.Join(os.RemoveAll(n.stateDir()), n.ring.Forget())
	}
	return nil
}

// stateDir is where a manager keeps the replicated state.
func (n *Node) stateDir() string { return filepath.Join(n.cfg.DataDir, "cluster") }

// Close closes what Open opened, after Run has returned.
func (n *Node) Close() error { return n.current().close() }

// current returns the current membership.
func (n *Node) current() *membership {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.membership
}

// Manager returns the local manager, or nil on a worker.
func (n *Node) Manager() *cluster.Manager { return n.current().currentManager() }

// Serve sets the handler for requests from other nodes.
func (n *Node) Serve(h http.Handler) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handler = h
}

// Changed returns a channel that is closed when the state or the view next changes.
func (n *Node) Changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changed
}

func (n *Node) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.changed)
	n.changed = make(chan struct{})
}

// Run runs the node until ctx ends. A leader transfers leadership before Run returns.
func (n *Node) Run(ctx context.Context) error {
	if ms := n.current(); ms.record() != nil && ms.record().Leaving {
		if err := ms.depart(ctx, true); err != nil {
			n.log.Warn("leave without a word to the others", "error", err)
		}
		if err := n.applyTransition(ctx, n.finishLeaving); err != nil {
			return err
		}
	}
	for {
		t, err := n.runMembership(ctx, n.current())
		if t == nil {
			return err
		}
		old := n.current()
		t.done <- n.applyTransition(ctx, t.do)
		if n.current() == old {
			return errNoMembership
		}
	}
}

var errNoMembership = errors.New("this node can be neither what it was nor what it was to be; the log says why")

// applyTransition closes the current membership and calls do. If do opens no new
// membership, applyTransition reopens the one on disk.
func (n *Node) applyTransition(ctx context.Context, do func(context.Context) error) error {
	old := n.current()
	if err := old.close(); err != nil {
		n.log.Error("close", "error", err)
	}
	err := do(ctx)
	if n.current() != old {
		return err
	}
	m, readErr := readMember(n.dir)
	if readErr == nil {
		readErr = n.startMembership(ctx, m)
	}
	if readErr != nil {
		n.log.Error("this node cannot go on as it was", "error", readErr)
	}
	return errors.Join(err, readErr)
}

// runMembership runs ms until ctx ends, ms fails, or a transition is requested.
func (n *Node) runMembership(ctx context.Context, ms *membership) (*transition, error) {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- ms.run(inner) }()
	select {
	case err := <-ended:
		if errors.Is(err, cluster.ErrDiverged) { // an empty transition reopens the membership
			return &transition{do: func(context.Context) error { return nil }, done: make(chan error, 1)}, nil
		}
		return nil, err
	case t := <-n.transitions:
		cancel()
		n.logStopError(<-ended) // the membership must have stopped before the transition starts
		return &t, nil
	case <-ctx.Done():
		ms.handOver()
		cancel()
		n.logStopError(<-ended)
		return nil, ctx.Err()
	}
}

// logStopError logs the error of a cancelled membership, which no caller receives.
func (n *Node) logStopError(err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		n.log.Warn("this node's work did not end as it should", "error", err)
	}
}

// handOver transfers leadership before shutdown, so that the other managers need not
// wait for an election timeout.
func (ms *membership) handOver() {
	m := ms.currentManager()
	if m == nil || !m.Leading() || len(ms.managers()) == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	if err := m.HandOver(ctx); err != nil {
		ms.log.Warn("hand over before the end", "error", err)
	}
}

// Withdraw leaves gossip after Run has returned, so that the cluster replaces this
// node's tasks at once instead of after a timeout. The node can still be read.
func (n *Node) Withdraw() error {
	if g := n.current().currentGossip(); g != nil {
		return g.Close()
	}
	return nil
}

// handOverTimeout bounds the leadership transfer at shutdown.
const handOverTimeout = 3 * time.Second

// requestTransition passes a transition to Run and waits for its result.
func (n *Node) requestTransition(ctx context.Context, do func(context.Context) error) error {
	t := transition{do: do, done: make(chan error, 1)}
	select {
	case n.transitions <- t:
		return <-t.done
	case <-ctx.Done():
		return ctx.Err()
	}
}

// requestTimeout bounds one request to another node.
const requestTimeout = 10 * time.Second

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
