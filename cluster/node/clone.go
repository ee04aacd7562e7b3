package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/runtime"
)

const unconfirmedProblem = "this node's data was last used on other hardware; it starts no tasks until the managers confirm that the other machine is gone"

func (ms *membership) standing() standing { return ms.n.machine.current().standing }

// identityProblem explains why this machine does not act as its node, or returns "".
func (ms *membership) identityProblem() string {
	switch s := ms.n.machine.current(); s.standing {
	case confirmed:
		return ""
	case refused:
		return fmt.Sprintf("this machine is a copy of node %s and is refused, because %s. "+
			"To make it a node of its own, give it another host name and run the line that `dhow swarm join-token worker` prints on a manager. "+
			"If it is to replace the other machine, switch that off and run `dhow swarm takeover` here", ms.node, s.Refused)
	}
	problem := unconfirmedProblem + ". If they have other addresses now, run `dhow swarm join ADDRESS`"
	if ms.currentManager() != nil {
		problem += ". If they are lost for good, run `dhow swarm init --force-new-cluster`"
	}
	return problem
}

// once returns a function that runs loop as soon as ok accepts the standing.
func (ms *membership) once(ctx context.Context, ok func(standing) bool, loop func(context.Context) error) func() error {
	return func() error {
		if err := ms.n.machine.await(ctx, ok); err != nil {
			return err
		}
		return loop(ctx)
	}
}

// runRefused replaces all loops on a clone. It removes the containers of the node's
// tasks and keeps the leader's warning alive, until the user asks for a takeover.
func (ms *membership) runRefused(ctx context.Context) error {
	ms.log.Error(ms.identityProblem())
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		for {
			err := ms.n.cfg.Drop(ctx, ms.cluster)
			if err == nil || !sleep(ctx, retryInterval) {
				return nil
			}
			ms.log.Warn("remove the containers of the original's tasks", "error", err)
		}
	})
	g.Go(func() error {
		for ctx.Err() == nil {
			if req := ms.n.standingRequest(); req.Standing == refused && !ms.record().Leaving {
				ms.pollStanding(ctx, req)
			}
			sleep(ctx, cluster.CloneReportInterval)
		}
		return ctx.Err()
	})
	g.Go(ms.once(ctx, func(s standing) bool { return s != refused }, ms.n.reopen))
	return g.Wait()
}

// withdrawClaim replaces depart on a machine that does not own its node. It only ends
// the leader's warning, which would otherwise expire.
func (ms *membership) withdrawClaim(ctx context.Context) {
	req := ms.n.standingRequest()
	req.Standing, req.Leaving = refused, true
	ms.pollStanding(ctx, req)
}

// awaitVerdict gives a claim time for one round, because a script may tell a clone
// to join as soon as its daemon is up.
func (n *Node) awaitVerdict(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout+claimInterval)
	defer cancel()
	_ = n.machine.await(ctx, standing.isDecided) // an unconfirmed machine joins like a member
}

// shedIdentity makes a clone solo, so that it can join as a new node. It first checks
// that the token's cluster answers, because a takeover is impossible afterwards.
func (n *Node) shedIdentity(ctx context.Context, ms *membership, opt cluster.JoinOptions) error {
	if opt.Token == "" {
		return fmt.Errorf("%s: %w", ms.identityProblem(), cluster.ErrInSwarm)
	}
	token, err := identity.ParseToken(opt.Token)
	if err != nil {
		return err
	}
	remotes, err := remoteAddrs(opt.Remotes)
	for _, addr := range remotes {
		if _, err = port.JoinClient(ctx, addr, token, requestTimeout); err == nil {
			break
		}
	}
	if err != nil {
		return err
	}
	if err := ms.updateRecord(func(m *memberRecord) { m.Leaving = true }); err != nil {
		return err
	}
	ms.withdrawClaim(ctx)
	return n.requestTransition(ctx, n.finishLeaving)
}

// takeoverTimeout outlasts an election that needs this machine's vote.
const takeoverTimeout = time.Minute

var errTakeoverPending = fmt.Errorf("no leader has confirmed that the other machine is off; the daemon keeps asking, and `dhow info` shows the outcome: %w", runtime.ErrUnavailable)

// TakeOver makes this machine the one that runs its node, even if its disk is an
// outdated copy. It fails while the other machine is running.
func (n *Node) TakeOver(ctx context.Context) error {
	n.transitionMu.Lock()
	member := n.current().record() != nil
	n.machine.force()
	n.transitionMu.Unlock()
	if !member {
		return fmt.Errorf("this node is not part of a swarm: %w", cluster.ErrInSwarm)
	}
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	err := n.machine.await(ctx, standing.isDecided)
	if errors.Is(err, context.DeadlineExceeded) {
		return errTakeoverPending
	}
	if s := n.machine.current(); s.standing == refused {
		return fmt.Errorf("take over node %s: %s; switch it off first: %w", s.Node, s.Refused, runtime.ErrConflict)
	}
	return err
}
