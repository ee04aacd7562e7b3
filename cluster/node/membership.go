package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/gossip"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/stack"
)

// membership holds everything that runs while this machine belongs to one cluster
// under one node ID.
type membership struct {
	n         *Node
	log       *slog.Logger
	node      string // ID
	cluster   string // ID
	clone     bool   // this machine was refused when the membership opened
	port      *port.Port
	probes    *probes
	locator   locator
	oldCopies oldCopies
	excuses   excuses
	inventory inventory    // covers all nodes while this one leads
	fetches   imageFetches // image copies that the leader has requested

	mu            sync.Mutex                     // guards what follows
	client        *dispatch.Client               // set once, by openMembership
	member        *memberRecord                  // nil: solo
	manager       *cluster.Manager               // nil on a worker
	server        *dispatch.Server               // belongs to manager
	gossip        *gossip.Gossip                 // nil: solo
	group         *errgroup.Group                // set by run; nil before
	ctx           context.Context                // set by run
	changed       chan struct{}                  // closed and replaced when manager or gossip change
	listenError   string                         // why the cluster port is not open; "" if it is
	attached      map[attachment]*stack.Endpoint // standalone containers; nil value: request in flight
	pendingDetach map[attachment]bool            // detachments that no leader has confirmed
	facts         stack.Node                     // underlay facts and problems as last reported
	syncing       chan struct{}                  // non-nil during an attachment sync; closed at its end

	stopManager    context.CancelFunc // cancels what startManager started; may be nil
	managerStopped chan struct{}      // closed when the manager has stopped
}

// openMembership opens the port, the dispatch client and, on a manager, the state. A
// nil record means solo.
func (n *Node) openMembership(ctx context.Context, m *memberRecord) (_ *membership, err error) {
	ms := &membership{n: n, log: n.log, member: m, changed: make(chan struct{}), attached: map[attachment]*stack.Endpoint{}, pendingDetach: map[attachment]bool{}}
	defer func() {
		if err != nil {
			err = errors.Join(err, ms.close())
		}
	}()
	if m == nil {
		if ms.node, err = cluster.SoloID(n.cfg.DataDir); err != nil {
			return nil, err
		}
	} else {
		ms.node, ms.cluster = m.Node, m.Cluster
	}
	if err := n.machine.load(ms.node, m != nil); err != nil {
		return nil, err
	}
	ms.clone = ms.standing() == refused
	ms.locator.ms = ms
	ms.oldCopies = oldCopies{ms: ms, found: make(chan string, 1)}
	ms.port = port.New(port.Config{Node: ms.node, Identity: n.id, Resolver: ms, Authorize: ms.authorize, Log: n.log.With("part", "port")})
	ms.probes = newProbes(ms)
	ms.port.HandleHTTP(ms.handler())
	inert := m != nil && m.Leaving || ms.clone // only the cleanup remains
	if (m == nil || m.Role == stack.RoleManager) && !inert {
		if err := ms.openManager(ctx); err != nil {
			return nil, err
		}
		if m == nil {
			ms.cluster = ms.manager.ID()
		}
	}
	client := dispatch.NewClient(dispatch.ClientConfig{
		Node: ms.node, Cluster: ms.cluster, Dial: ms.dialSession, Managers: ms.locator.managers, Local: ms.localLeader, Wake: ms.leaderChanged, Describe: ms.describe,
		Cache: filepath.Join(n.dir, "assignments.json"), Log: n.log.With("part", "session"),
		Boot: n.cfg.Boot, Refused: n.machine.refuse, Vet: ms.oldCopies.vet,
	})
	ms.mu.Lock()
	ms.client = client
	ms.mu.Unlock()
	if m != nil && !inert {
		if err := ms.listen(); err != nil { // not fatal: the address may come back
			ms.log.Error("not reachable for other nodes", "error", err)
		}
	}
	return ms, nil
}

// openManager opens the replicated state.
func (ms *membership) openManager(ctx context.Context) error {
	if m := ms.record(); m != nil && m.Force {
		if err := ms.forceSingleManager(); err != nil {
			return err
		}
	}
	cfg := ms.n.cfg.Manager
	cfg.DataDir, cfg.NodeID, cfg.Node = ms.n.cfg.DataDir, ms.node, ms.n.cfg.Facts
	cfg.Stream, cfg.Join, cfg.Seal, cfg.SealKeys = ms.port.Raft(), ms.record() != nil, ms.n.ring, ms.n.ring.Export
	cfg.Witness = ms.witnessedIndex
	cfg.Liveness, cfg.Ports = liveness{ms}, nodePorts{ms}
	ms.inventory.self, cfg.Disks = ms.node, &ms.inventory
	var m *cluster.Manager
	var s *dispatch.Server
	cfg.Inventory, cfg.Duties = &ms.inventory, []cluster.Duty{
		func(ctx context.Context) error { return s.Lead(ctx, m.Core()) },
		func(ctx context.Context) error { return ms.inventory.follow(ctx, s) },
		func(ctx context.Context) error { return ms.replicateImages(ctx, m) },
	}
	m, err := cluster.Open(cfg)
	if err != nil {
		return err
	}
	s = dispatch.NewServer(dispatch.ServerConfig{
		Node: ms.node, Leader: m.Leader, LeaderChanged: m.LeaderChanged, Peer: peerOf, Sole: m.SoleGeneration, Log: ms.n.log.With("part", "sessions"),
	})
	ms.mu.Lock()
	ms.manager, ms.server = m, s
	ms.mu.Unlock()
	ms.notify()
	return nil
}

// closeManager stops the manager and leaves the rest of the membership running.
func (ms *membership) closeManager() error {
	ms.mu.Lock()
	m, stop, stopped := ms.manager, ms.stopManager, ms.managerStopped
	ms.manager, ms.stopManager = nil, nil
	ms.mu.Unlock()
	ms.notify()
	if stop != nil {
		stop()
		<-stopped
	}
	return m.Close()
}

// peerOf returns the node ID at the other end of a cluster port connection.
func peerOf(c net.Conn) (string, bool) {
	p, ok := c.(*port.Conn)
	if !ok {
		return "", false
	}
	return p.Node(), true
}

func (ms *membership) record() *memberRecord {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.member
}

// currentManager returns the manager, or nil on a worker.
func (ms *membership) currentManager() *cluster.Manager {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.manager
}

// dispatchClient returns the dispatch client, or nil while the membership opens.
func (ms *membership) dispatchClient() *dispatch.Client {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.client
}

func (ms *membership) currentGossip() *gossip.Gossip {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.gossip
}

// notify wakes the goroutines that wait for the manager or gossip to start or stop.
func (ms *membership) notify() {
	ms.mu.Lock()
	close(ms.changed)
	ms.changed = make(chan struct{})
	ms.mu.Unlock()
}

// run runs the membership's loops until ctx ends.
func (ms *membership) run(ctx context.Context) error {
	if ms.clone {
		return ms.runRefused(ctx)
	}
	g, ctx := errgroup.WithContext(ctx)
	ms.mu.Lock()
	ms.group, ms.ctx = g, ctx
	m, member := ms.manager, ms.member
	ms.mu.Unlock()
	if m != nil {
		ms.startManager(m)
	}
	if member != nil {
		ms.startMemberLoops()
	}
	g.Go(func() error { return ms.relayChanges(ctx) })
	g.Go(ms.once(ctx, standing.isConfirmed, ms.client.Run))
	g.Go(ms.once(ctx, standing.isConfirmed, ms.syncAttachments))
	g.Go(func() error { return ms.reportFacts(ctx) })
	g.Go(func() error {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ms.client.Ready():
		}
		fence := newFence(fenceConfig{client: ms.client, file: ms.n.cfg.Lease, alone: func() bool { return ms.record() == nil }, log: ms.log})
		g.Go(func() error { return fence.run(ctx) })
		return ms.n.cfg.Agent(ctx, ms.node, ms.cluster, &removalFilter{Source: fence, ms: ms})
	})
	return g.Wait()
}

// startManager runs m and its dispatch server in the membership's group.
func (ms *membership) startManager(m *cluster.Manager) {
	ctx, cancel := context.WithCancel(ms.ctx)
	ended := make(chan struct{})
	ms.mu.Lock()
	ms.stopManager, ms.managerStopped = cancel, ended
	ms.mu.Unlock()
	ms.group.Go(func() error {
		defer close(ended)
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return m.Run(ctx) })
		g.Go(func() error { return ms.serveSessions(ctx) })
		err := g.Wait()
		if ctx.Err() != nil && ms.ctx.Err() == nil && errors.Is(err, context.Canceled) {
			return nil // demoted: the other loops keep running
		}
		return err
	})
}

// startMemberLoops starts the loops that a solo node does not need.
func (ms *membership) startMemberLoops() {
	ms.group.Go(func() error { return ms.maintainListener(ms.ctx) })
	ms.group.Go(func() error { return ms.followOwnName(ms.ctx) })
	ms.group.Go(func() error { return ms.locator.run(ms.ctx) })
	ms.group.Go(func() error { return ms.locator.searchNames(ms.ctx) })
	if ms.n.cfg.Discovery {
		ms.group.Go(func() error { return ms.locator.announce(ms.ctx) })
	}
	ms.group.Go(func() error { return ms.detectRemoval(ms.ctx) })
	ms.group.Go(func() error { return ms.oldCopies.report(ms.ctx) })
	ms.group.Go(ms.once(ms.ctx, standing.mayConnect, ms.runGossip))
	ms.group.Go(ms.once(ms.ctx, standing.mayConnect, ms.probes.run))
	ms.group.Go(func() error { return ms.guardIdentity(ms.ctx) })
	ms.group.Go(ms.once(ms.ctx, standing.isConfirmed, ms.outdateCopies))
	ms.group.Go(func() error { return ms.renewCertificates(ms.ctx) })
	ms.group.Go(func() error { return ms.reportKey(ms.ctx) })
	ms.group.Go(func() error { return ms.reportSkew(ms.ctx) })
	ms.group.Go(func() error { return ms.followView(ms.ctx) })
}

// dispatchServer returns the dispatch server, or nil on a worker.
func (ms *membership) dispatchServer() *dispatch.Server {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.server
}

// serveSessions accepts agent sessions. A follower redirects them to the leader.
func (ms *membership) serveSessions(ctx context.Context) error {
	s := ms.dispatchServer()
	stop := context.AfterFunc(ctx, s.Stop)
	defer stop()
	if err := s.Serve(ms.port.GRPC()); err != nil && ctx.Err() == nil {
		return fmt.Errorf("sessions: %w", err)
	}
	<-ctx.Done()
	return ctx.Err()
}

func (ms *membership) dialSession(ctx context.Context, node string) (net.Conn, error) {
	return ms.port.Dial(ctx, node, "h2")
}

// localLeader returns the local dispatch server while this node leads, and nil otherwise.
func (ms *membership) localLeader() *dispatch.Server {
	if m := ms.currentManager(); m != nil && m.Leading() {
		return ms.dispatchServer()
	}
	return nil
}

// leaderChanged returns a channel that is closed when this node may have gained or
// lost leadership.
func (ms *membership) leaderChanged() <-chan struct{} {
	if m := ms.currentManager(); m != nil {
		return m.LeaderChanged()
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.changed
}

// describe builds the description that this node reports to the leader.
func (ms *membership) describe() dispatch.Description {
	d := dispatch.Description{Node: ms.n.cfg.Facts}
	d.Node.ID, d.Node.Issuer, d.Node.Key = ms.node, ms.n.id.Issuer(), ms.n.id.KeyDigest()
	if m := ms.record(); m != nil {
		d.Node.Machine = ms.n.machine.current().Machine
		d.Node.Addr = ms.advertised(m)
		d.Node.Gossip = m.gossipAdvertiseAddr(d.Node.Addr)
		if g := ms.currentGossip(); g != nil {
			d.Node.Gossip = g.Addr()
		}
	}
	ms.fillFacts(&d.Node)
	ms.mu.Lock()
	ms.facts = d.Node
	ms.mu.Unlock()
	if ms.n.cfg.Disk != nil {
		d.Disk = ms.n.cfg.Disk()
	}
	if ms.n.cfg.Inventory != nil {
		var err error
		if d.Images, d.Volumes, err = ms.n.cfg.Inventory(); err != nil {
			ms.log.Warn("inventory", "error", err)
		}
	}
	ms.inventory.setOwn(inventoryOf(&d))
	return d
}

// relayChanges forwards changes of the state and the view to Node.Changed.
func (ms *membership) relayChanges(ctx context.Context) error {
	for {
		ms.mu.Lock()
		partsChanged, m := ms.changed, ms.manager
		ms.mu.Unlock()
		var changed <-chan struct{}
		if m != nil {
			changed = m.Changed()
		}
		seen := ms.client.Changed()
		ms.n.notify()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-partsChanged:
		case <-changed:
		case <-seen:
		}
	}
}

// close releases gossip, the manager and the port. Call it after run has returned.
func (ms *membership) close() error {
	var errs []error
	if g := ms.currentGossip(); g != nil {
		errs = append(errs, g.Close())
	}
	if m := ms.currentManager(); m != nil {
		errs = append(errs, m.Close())
	}
	if ms.port != nil {
		errs = append(errs, ms.port.Close())
	}
	return errors.Join(errs...)
}

// removeState removes the replicated state from this machine.
func (ms *membership) removeState() error { return os.RemoveAll(ms.n.stateDir()) }
