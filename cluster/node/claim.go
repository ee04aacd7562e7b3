package node

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/port"
)

const (
	claimInterval = 500 * time.Millisecond
	pollTimeout   = 3 * time.Second
	// leaderlessWait is how long an unconfirmed manager lets the others try to elect a
	// leader without its vote.
	leaderlessWait = 5 * time.Second
	// headStart is how long a machine only looks for the original, which may be booting too.
	headStart = 10 * time.Second
	// claimIntervalPerNode limits the claims of a large cluster to 500 a second.
	claimIntervalPerNode = 2 * time.Millisecond
)

// poll sums up the answers to one standingRequest.
type poll struct {
	verdict    cluster.Verdict // a refusal outweighs a grant
	leader     bool            // a leader answered, or a manager named one
	leaderless bool            // another manager knows of no leader
}

// add counts one answer and returns the leader that it names, if any.
func (p *poll) add(resp standingResponse, err error, fromOtherNode bool) (next contact) {
	var redirect *redirectError
	switch {
	case errors.As(err, &redirect):
		p.leader = p.leader || redirect.Leader != ""
		p.leaderless = p.leaderless || redirect.Leader == "" && fromOtherNode
		return contact{redirect.Leader, redirect.Addr}
	case err != nil:
	case resp.Verdict == nil: // the leader is of an older release, or the node was removed
		p.leader, p.verdict.Granted = true, true
	default:
		p.leader, p.verdict.Granted = true, p.verdict.Granted || resp.Verdict.Granted
		p.verdict.Refused = cmp.Or(p.verdict.Refused, resp.Verdict.Refused)
	}
	return contact{}
}

// pollStanding asks all contacts in parallel and follows their redirects.
func (ms *membership) pollStanding(ctx context.Context, req standingRequest) (p poll) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var (
		mu    sync.Mutex // guards p
		asked sync.Map
		calls sync.WaitGroup
	)
	for _, to := range ms.standingContacts() {
		calls.Go(func() {
			for to.node != "" && to.addr != "" {
				if _, done := asked.LoadOrStore(to, true); done {
					return
				}
				var resp standingResponse
				err := ms.n.postDirect(ctx, to, port.MembershipPath, req, &resp)
				mu.Lock()
				to = p.add(resp, err, to.node != ms.node)
				mu.Unlock()
				if err == nil && resp.Verdict != nil && (!req.isClaim() || *resp.Verdict != cluster.Verdict{}) {
					cancel()
				}
			}
		})
	}
	calls.Wait()
	return p
}

// standingContacts returns the managers, and the addresses that this node had when
// its disk was last written. The original of a clone is likely to be there.
func (ms *membership) standingContacts() []contact {
	view := ms.client.View()
	self, _ := view.Node(ms.node)
	out := []contact{{ms.node, self.Addr}}
	if addr, err := resolve(ms.record().Advertise); err == nil {
		out = append(out, contact{ms.node, addr})
	}
	nodes := ms.locator.managers()
	if len(nodes) == 1 && nodes[0] == ms.node { // only workers know where the original of the only manager has moved
		for _, n := range view.Nodes {
			if n.ID != ms.node && !n.Down && len(nodes) <= rendezvousWorkers {
				nodes = append(nodes, n.ID)
			}
		}
	}
	for _, id := range nodes {
		first, _ := ms.Addr(id) // pollStanding skips an empty address
		for _, addr := range append(ms.Others(id), first) {
			out = append(out, contact{id, addr})
		}
	}
	return out
}

// claimNode asks until it is known whether this disk was moved or copied.
func (ms *membership) claimNode(ctx context.Context) {
	ms.log.Warn(unconfirmedProblem)
	ms.n.machine.beginClaim()
	var leaderless stopwatch
	for began := time.Now(); ; {
		req := ms.n.standingRequest()
		req.Early = !req.Claim.Force && time.Since(began) < headStart
		p := ms.askForNode(ctx, req)
		stuck := leaderless.run(p.leaderless && !p.leader, time.Now()) > leaderlessWait
		switch {
		case p.verdict.Refused != "":
			ms.n.machine.refuse(p.verdict.Refused)
			return
		case ctx.Err() != nil:
			return
		case req.Early:
		case p.verdict.Granted:
			ms.log.Info("this machine has taken the node over")
			ms.n.machine.confirm()
			return
		case req.Standing == unconfirmed && stuck && ms.currentManager() != nil:
			ms.log.Warn("no other leader can confirm this machine, so it acts as a manager")
			ms.n.machine.update(func(s *machineState) { s.standing = provisional })
		}
		sleep(ctx, max(claimInterval, time.Duration(len(ms.client.View().Nodes))*claimIntervalPerNode))
	}
}

// askForNode makes one round of a claim. A leader decides its own claim, unless another
// node refuses it.
func (ms *membership) askForNode(ctx context.Context, req standingRequest) poll {
	p := ms.pollStanding(ctx, req)
	m := ms.currentManager()
	if m == nil || !m.Leading() || p.verdict.Refused != "" {
		return p
	}
	if req.Standing == unconfirmed { // the only manager leads, but admits no session yet
		ms.excuses.extend(allNodes)
	}
	if !req.Early {
		var err error
		if p.verdict, err = m.Claim(ctx, req.Claim); err != nil {
			ms.log.Warn("claim this node", "error", err)
		}
	}
	return p
}

// stopwatch measures for how long a condition has held without a break.
type stopwatch struct{ since time.Time }

func (s *stopwatch) run(holds bool, now time.Time) time.Duration {
	if !holds {
		s.since = time.Time{}
		return 0
	}
	if s.since.IsZero() {
		s.since = now
	}
	return now.Sub(s.since)
}

// guardIdentity claims the node if necessary, and reopens the membership when this
// machine turns out to be a clone.
func (ms *membership) guardIdentity(ctx context.Context) error {
	if !ms.standing().isDecided() {
		ms.claimNode(ctx)
		ms.n.notify()
	}
	for {
		s, changed := ms.n.machine.watch()
		if s.standing != confirmed {
			return ms.n.reopen(ctx)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-time.After(retryInterval):
			ms.checkForTwinLeader(ctx)
		}
	}
}

// checkForTwinLeader covers the one case in which no session brings the refusal: the
// other machine leads, and a node never dials its own ID.
func (ms *membership) checkForTwinLeader(ctx context.Context) {
	if ms.currentManager() == nil || ms.leader() != "" || ms.client.Leader() != "" {
		return
	}
	if reason := ms.pollStanding(ctx, ms.n.standingRequest()).verdict.Refused; reason != "" {
		ms.n.machine.refuse(reason)
	}
}

// reopen has Run close the current membership and open it again from disk. The
// membership's own loops call it, so it cannot wait for the result.
func (n *Node) reopen(ctx context.Context) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	select {
	case n.transitions <- transition{do: func(context.Context) error { return nil }, done: make(chan error, 1)}:
		<-ctx.Done()
	case <-ctx.Done():
	}
	return ctx.Err()
}
