package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dhow-project/dhow/cluster/discovery"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/stack"
)

const (
	// searchTick is how often a node checks whether it has lost its cluster.
	searchTick = time.Second
	// searchTimeout bounds one round of a search.
	searchTimeout = 4 * time.Second
	// rendezvousWorkers is the number of workers that a searching manager asks.
	rendezvousWorkers = 3
	// The leader calls up to recallBatch nodes that are down, once per recallInterval.
	recallInterval = 5 * time.Second
	recallBatch    = 8
)

// locator finds nodes that are no longer at their recorded addresses (ADR 28).
type locator struct {
	ms   *membership
	book discovery.Book
	// introduced is a manager that a known manager or the user has pointed to. It may
	// have joined while this node was off. It is nil while there is a session.
	introduced atomic.Pointer[string]
}

// run searches while this node has no session. On the leader it calls the nodes that
// are down, which may not know where the managers went.
func (l *locator) run(ctx context.Context) error {
	var pace discovery.Pace
	var recalled time.Time
	for sleep(ctx, searchTick) {
		if l.lost() {
			if pace.Due(time.Now(), l.seekers()) {
				l.search(ctx)
			}
			continue
		}
		pace.Connected()
		l.introduced.Store(nil)
		if l.ms.localLeader() != nil && time.Since(recalled) >= recallInterval {
			l.recall(ctx)
			recalled = time.Now()
		}
	}
	return ctx.Err()
}

// lost reports whether this node needs a session and has none.
func (l *locator) lost() bool { return l.ms.client.Leader() == "" && !l.ms.record().Removed }

// seekers returns how many nodes of this one's role may be searching.
func (l *locator) seekers() int {
	if m := l.ms.record(); m.Role == stack.RoleManager {
		return len(m.Managers)
	}
	return len(l.ms.client.View().Nodes)
}

// learn adds a candidate address for a node.
func (l *locator) learn(node, addr string, from discovery.Source) {
	if node != l.ms.node && l.book.Add(node, addr, from) {
		l.ms.log.Debug("candidate address", "peer", node, "addr", addr, "relayed", from == discovery.Relayed)
	}
}

// search asks the known nodes for addresses.
func (l *locator) search(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	err := l.exchangeAll(limited, l.informants())
	if errors.Is(err, identity.ErrWrongNode) { // the machines have traded addresses
		l.visitAll(ctx, l.recordedAddrs())
	}
}

// informants returns the nodes to ask for addresses. All managers choose the same
// workers, so they meet at one that has not moved.
func (l *locator) informants() []string {
	nodes := l.managers()
	if l.ms.currentManager() != nil {
		workers := slices.DeleteFunc(l.ms.peers(), func(p stack.Peer) bool { return p.IsManager() || p.Down })
		for _, p := range workers[:min(len(workers), rendezvousWorkers)] {
			nodes = append(nodes, p.ID)
		}
	}
	return nodes
}

// recordedAddrs returns the addresses that this node and its informants used to have.
func (l *locator) recordedAddrs() []string {
	var addrs []string
	nodes := append(l.informants(), l.ms.node)
	for _, n := range l.ms.client.View().Nodes {
		if slices.Contains(nodes, n.ID) {
			addrs = append(addrs, n.Addr)
		}
	}
	for _, c := range l.ms.record().Managers {
		addrs = append(addrs, c.Addr)
	}
	return distinct(addrs)
}

// recall sends the managers' addresses to some of the nodes that are down.
func (l *locator) recall(ctx context.Context) {
	var down []string
	for _, p := range l.ms.peers() {
		if p.Down {
			down = append(down, p.ID)
		}
	}
	rand.Shuffle(len(down), func(i, j int) { down[i], down[j] = down[j], down[i] })
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	_ = l.exchangeAll(ctx, down[:min(len(down), recallBatch)]) // most of them are really down
}

// visitAll exchanges addresses with the nodes that answer at the given host:port.
func (l *locator) visitAll(ctx context.Context, remotes []string) {
	err := inParallel(remotes, func(remote string) error {
		addrs, err := l.ms.n.lookup(ctx, remote) // the resolver has its own timeouts
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, searchTimeout)
		defer cancel()
		peer, err := l.identify(ctx, addrs)
		if err != nil {
			return err
		}
		return l.exchange(ctx, peer.Node)
	})
	if err != nil {
		l.ms.log.Debug("look for other nodes", "error", err)
	}
}

// managers returns the IDs of the nodes to ask for a session.
func (l *locator) managers() []string {
	if id := l.introduced.Load(); id != nil {
		return distinct(append(l.ms.managers(), *id))
	}
	return l.ms.managers()
}

// introduce accepts a manager that this node's list may lack, until the next session.
func (l *locator) introduce(node string) {
	if node != "" && l.lost() {
		l.introduced.Store(&node)
	}
}

// vouchesFor reports whether a peer may connect although the node list lacks it. Raft
// has to wait for the new list, which the session brings.
func (l *locator) vouchesFor(p identity.Peer, proto string) bool {
	id := l.introduced.Load()
	return id != nil && *id == p.Node && p.Role == stack.RoleManager && proto != port.ProtoRaft
}

// inParallel calls do for all items at once and joins the errors.
func inParallel(items []string, do func(string) error) error {
	errs := make([]error, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { errs[i] = do(item) })
	}
	calls.Wait()
	return errors.Join(errs...)
}
