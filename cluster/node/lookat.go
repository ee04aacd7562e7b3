package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/discovery"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// maxSeeds bounds the typed addresses that a node remembers.
const maxSeeds = 8

// lookAt looks for this node's cluster at the addresses of a join. It succeeds if a
// node of the cluster answers at one of them, even if there is no leader yet.
func (ms *membership) lookAt(ctx context.Context, opt cluster.JoinOptions) error {
	if ms.record().Removed {
		return fmt.Errorf("%s: %w", ms.problem(), cluster.ErrInSwarm)
	}
	var found atomic.Bool
	err := inParallel(opt.Remotes, func(remote string) error {
		if err := ms.locator.meet(ctx, remote, opt.Token); err != nil {
			return fmt.Errorf("%s: %w", remote, err)
		}
		found.Store(true)
		return nil
	})
	if !found.Load() {
		return fmt.Errorf("this node is already part of a swarm, and could not reconnect to it at %s. "+
			"`dhow info` on another of its nodes shows the address to give, which needs no token. To join another swarm, leave this one first: %w", err.Error(), cluster.ErrInSwarm)
	}
	if err := ms.readdress(ctx, opt.Listen, opt.Advertise, opt.DataPath); err != nil {
		return err
	}
	if err := ms.updateRecord(func(m *memberRecord) { m.addSeeds(opt.Remotes) }); err != nil {
		return err
	}
	ms.awaitOwnAddr(ctx)
	return nil
}

// addSeeds remembers typed addresses, the newest first.
func (m *memberRecord) addSeeds(remotes []string) {
	seeds := distinct(slices.Concat(remotes, m.Seeds))
	m.Seeds = seeds[:min(len(seeds), maxSeeds)]
}

// meet exchanges addresses with the node at a typed address.
func (l *locator) meet(ctx context.Context, remote, token string) error {
	addrs, err := l.ms.n.lookup(ctx, remote)
	if err != nil {
		return err
	}
	peer, err := l.identify(ctx, addrs)
	if err != nil {
		return err
	}
	if peer.Role == stack.RoleManager {
		l.introduce(peer.Node)
	}
	if !l.ms.standing().mayConnect() {
		_ = l.exchange(ctx, peer.Node) // the search repeats it, and claimNode asks at the learned address
		return nil
	}
	if peer.Role == stack.RoleManager && token != "" {
		err = post(ctx, l.ms.port.HTTPClient(peer.Node), "http://"+peer.Node+tokenPath, token, &struct{}{})
	}
	if err == nil {
		err = l.exchange(ctx, peer.Node)
	}
	if errors.Is(err, runtime.ErrNotFound) {
		return nil // an older release lacks the routes, but its address is known now
	}
	return err
}

// identify returns another node that answers at one of addrs, and learns that address.
func (l *locator) identify(ctx context.Context, addrs []string) (identity.Peer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan identity.Peer, len(addrs))
	err := inParallel(addrs, func(addr string) error {
		peer, err := l.ms.port.Identify(ctx, addr)
		if err != nil {
			return err
		}
		if peer.Node == l.ms.node {
			return errors.New("this node itself answers there")
		}
		l.learn(peer.Node, addr, discovery.Direct)
		found <- peer
		cancel()
		return nil
	})
	if len(found) == 0 {
		return identity.Peer{}, err
	}
	return <-found, nil
}

// tokenPath is where a manager checks a member's join token. A member needs none, but
// a wrong one suggests that the user meant another cluster.
const tokenPath = "/cluster/v1/token"

func (ms *membership) handleToken(w http.ResponseWriter, r *http.Request) {
	var token string
	if !readRequest(w, r, &token) {
		return
	}
	if m := ms.currentManager(); m != nil {
		s, err := m.Swarm(r.Context()) // a manager without a state cannot judge
		if err == nil && !identity.TokenMatches(token, s.WorkerToken) && !identity.TokenMatches(token, s.ManagerToken) {
			writeError(w, http.StatusForbidden, errorResponse{Message: "the join token is not one of this cluster, or was replaced"})
			return
		}
	}
	writeResponse(w, struct{}{})
}

// ownAddrTimeout bounds awaitOwnAddr. It outlasts an election and a reconnection.
const ownAddrTimeout = 5 * time.Second

// awaitOwnAddr gives the leader time to store this node's present address, so that the
// user's next command shows it.
func (ms *membership) awaitOwnAddr(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, ownAddrTimeout)
	defer cancel()
	want := ms.advertised(ms.record())
	for {
		changed := ms.client.Changed()
		if self, _ := ms.client.View().Node(ms.node); self.Addr == want && ms.client.Leader() != "" {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-time.After(searchTick): // a new session may change nothing
		}
	}
}
