package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/gossip"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/stack"
)

// membership is the time in which this machine belongs to one cluster under one ID.
type membership struct {
	n         *Node
	log       *slog.Logger
	node      string // ID
	cluster   string // ID
	port      *port.Port
	inventory inventory    // of the nodes, while this one leads
	fetches   imageFetches // images that this node takes for others

	mu            sync.Mutex                     // guards what follows
	client        *dispatch.Client               // set once, by openEpoch
	member        *memberRecord                  // nil: solo
	manager       *cluster.Manager               // nil on a worker
	server        *dispatch.Server               // of manager
	gossip        *gossip.Gossip                 // nil: solo
	group         *errgroup.Group                // of run; nil while it does not run
	ctx           context.Context                // of run
	changed       chan struct{}                  // closed and replaced when manager or gossip change
	listenError   string                         // why others cannot reach this machine; "": they can
	attached      map[attachment]*stack.Endpoint // by containers without a task; nil: on its way
	pendingDetach map[attachment]bool            // that no leader could be told of
	facts         stack.Node                     // of its links and troubles, as it last said them
	syncing       chan struct{}                  // closed when the leader has been told of all of them; nil: it is not being told

	stopManager    context.CancelFunc // ends what goManage started; nil: nothing
	managerStopped chan struct{}      // closed when that has ended
}

// openMembership opens what a machine needs as a member, or as a machine alone.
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
	ms.port = port.New(port.Config{Node: ms.node, Identity: n.id, Book: ms, Authorize: ms.authorize, Log: n.log.With("part", "port")})
	ms.port.HandleHTTP(ms.handler())
	leaving := m != nil && m.Leaving // all that is left to do is to forget
	if (m == nil || m.Role == stack.RoleManager) && !leaving {
		if err := ms.openManager(ctx); err != nil {
			return nil, err
		}
		if m == nil {
			ms.cluster = ms.manager.ID()
		}
	}
	client := dispatch.NewClient(dispatch.ClientConfig{
		Node: ms.node, Cluster: ms.cluster, Dial: ms.dialSession, Managers: ms.managers, Local: ms.localLeader, Wake: ms.leaderChanged, Describe: ms.describe,
		Cache: filepath.Join(n.dir, "assignments.json"), Log: n.log.With("part", "session"),
	})
	ms.mu.Lock()
	ms.client = client
	ms.mu.Unlock()
	if m != nil && !leaving {
		if err := ms.listen(); err != nil { // it goes on: the address may come back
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
	cfg.Life, cfg.Ports = liveness{ms}, nodePorts{ms}
	ms.inventory.self = ms.node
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
		Node: ms.node, Leader: m.Leader, LeaderChanged: m.LeaderChanged, Peer: peerOf, Log: ms.n.log.With("part", "sessions"),
	})
	ms.mu.Lock()
	ms.manager, ms.server = m, s
	ms.mu.Unlock()
	ms.notify()
	return nil
}

// closeManager ends this node's part as a manager within the epoch.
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

// peerOf is the node at the other end of a connection of the port.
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

// currentManager is the manager; nil on a worker.
func (ms *membership) currentManager() *cluster.Manager {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.manager
}

// dispatchClient is the client of sessions; nil while the epoch opens.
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

// notify tells those who wait that there is a manager or gossip, or none any more.
func (ms *membership) notify() {
	ms.mu.Lock()
	close(ms.changed)
	ms.changed = make(chan struct{})
	ms.mu.Unlock()
}

// run does this epoch's work until ctx ends.
func (ms *membership) run(ctx context.Context) error {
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
	g.Go(func() error { return ms.client.Run(ctx) })
	g.Go(func() error { return ms.syncAttachments(ctx) })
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

// startManager starts a manager's work.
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
			return nil // demoted: the rest of the epoch goes on
		}
		return err
	})
}

// startMemberLoops starts what only a member of a larger cluster has to do.
func (ms *membership) startMemberLoops() {
	ms.group.Go(func() error { return ms.maintainListener(ms.ctx) })
	ms.group.Go(func() error { return ms.detectRemoval(ms.ctx) })
	ms.group.Go(func() error { return ms.runGossip(ms.ctx) })
	ms.group.Go(func() error { return ms.renewCertificates(ms.ctx) })
	ms.group.Go(func() error { return ms.followView(ms.ctx) })
}

// dispatchServer is the server of sessions; nil on a worker.
func (ms *membership) dispatchServer() *dispatch.Server {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.server
}

// serveSessions takes the calls of agents; a manager that does not lead tells them who does.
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

// localLeader is this node's own manager while it leads.
func (ms *membership) localLeader() dispatch.Core {
	if m := ms.currentManager(); m != nil && m.Leading() {
		return m.Core()
	}
	return nil
}

// leaderChanged is closed when this node may lead, or may not any more.
func (ms *membership) leaderChanged() <-chan struct{} {
	if m := ms.currentManager(); m != nil {
		return m.LeaderChanged()
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.changed
}

// describe is what this node tells the leader.
func (ms *membership) describe() dispatch.Description {
	d := dispatch.Description{Node: ms.n.cfg.Facts}
	d.Node.ID, d.Node.Issuer = ms.node, ms.n.id.Issuer()
	if m := ms.record(); m != nil {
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
	if ms.n.cfg.Inventory != nil {
		var err error
		if d.Images, d.Volumes, err = ms.n.cfg.Inventory(); err != nil {
			ms.log.Warn("inventory", "error", err)
		} else {
			ms.inventory.setOwn(inventoryOf(&d))
		}
	}
	return d
}

// relayChanges tells the node's listeners of changes of the state and of the view.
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

// close closes what openEpoch and what came later opened; after run.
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

// authorize lets nodes of this cluster in that are on its list; consensus is
// among managers. A node that has no list yet, because it has just joined, lets
// in whom the cluster has certified: it holds nothing that is worth having.
func (ms *membership) authorize(p identity.Peer, proto string) error {
	if p.Cluster != ms.cluster {
		return fmt.Errorf("node %s is of cluster %s, this one is %s", p.Node, p.Cluster, ms.cluster)
	}
	role, known := ms.roleOf(p)
	switch {
	case proto == port.ProtoRaft && ms.isVoter(p.Node):
		return nil // until its vote is taken, which may need its own: the list is ahead of consensus
	case !known:
		return fmt.Errorf("node %s is not of this cluster", p.Node)
	case proto == port.ProtoRaft && role != stack.RoleManager:
		return fmt.Errorf("node %s is no manager", p.Node)
	}
	return nil
}

// roleOf is what the list says of a node.
func (ms *membership) roleOf(p identity.Peer) (stack.Role, bool) {
	if m := ms.currentManager(); m != nil && m.Known() {
		return m.RoleOf(p.Node)
	}
	c := ms.dispatchClient()
	if c == nil {
		return ms.presumedRole(p), true // opening
	}
	v := c.View()
	if len(v.Nodes) == 0 {
		return ms.presumedRole(p), true
	}
	n, ok := v.Node(p.Node)
	return n.Role, ok
}

// isVoter reports whether a node has a part in consensus, whatever its role is by now.
func (ms *membership) isVoter(node string) bool {
	m := ms.currentManager()
	return m != nil && m.Votes(node)
}

// presumedRole is a node's role while there is no list. Managers are those that
// this node was told of when it got its papers: one that was demoted has its
// certificate for a while, and must not be the first to fill an empty state.
func (ms *membership) presumedRole(p identity.Peer) stack.Role {
	m := ms.record()
	if m != nil && len(m.Managers) > 0 && !slices.ContainsFunc(m.Managers, func(c managerAddr) bool { return c.ID == p.Node }) {
		return stack.RoleWorker
	}
	return p.Role
}
