package consensus

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A copy is recognised if a generation began after it was taken. Each generation costs
// every manager one small write.
const (
	auditTick      = 500 * time.Millisecond
	busyGeneration = 5 * time.Second // while the log grows
	idleGeneration = time.Minute

	witnessTimeout  = time.Second            // bounds the delay of the first election after a start
	farewellTimeout = 250 * time.Millisecond // bounds the delay of a shutdown
)

// start runs the auditor's loops until the log is closed.
func (a *auditor) start() {
	close(a.started)
	a.l.watched.Go(a.screenCalls)
	a.l.watched.Go(a.askWitnesses)
	a.l.watched.Go(a.advance)
}

// screenCalls passes the other managers' calls to raft, except those that it answers itself.
func (a *auditor) screenCalls() {
	for {
		select {
		case <-a.l.closed:
			return
		case rpc := <-a.l.net.NetworkTransport.Consumer():
			if req, ok := rpc.Command.(*raft.RequestVoteRequest); ok && req.ProtocolVersion == reportProtocol {
				a.l.watched.Go(func() { serveReport(rpc, req, a.answer) })
				continue
			}
			if err := a.screen(rpc.Command); err != nil {
				rpc.Respond(nil, err)
				continue
			}
			select {
			case a.l.net.screened <- rpc:
			case <-a.l.closed:
			}
		}
	}
}

// screen returns an error for a call that raft must not see.
func (a *auditor) screen(command any) error {
	allowed := true
	switch req := command.(type) {
	case *raft.RequestPreVoteRequest:
		allowed = a.mayVote(string(req.ID))
	case *raft.RequestVoteRequest:
		allowed = a.mayVote(string(req.ID))
	case *raft.TimeoutNowRequest:
		allowed = !a.reverted() || a.l.alone()
	case *raft.AppendEntriesRequest:
		a.follow(req)
		if a.l.overwritesApplied(req) {
			a.l.diverge(string(req.ID))
		}
	}
	switch {
	case a.l.hasDiverged():
		return ErrDiverged
	case !allowed:
		return errAbstains
	}
	return nil
}

// askWitnesses asks the other nodes what they have seen, from the start until there is
// a leader. Later elections do not wait for them.
func (a *auditor) askWitnesses() {
	asked := sync.OnceFunc(func() { close(a.asked) })
	defer asked()
	if a.l.cfg.Witness == nil || len(a.others()) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	a.l.watched.Go(func() {
		defer cancel()
		a.awaitLeader()
	})
	var index uint64
	for ctx.Err() == nil {
		round, end := context.WithTimeout(ctx, witnessTimeout)
		index = max(index, a.l.cfg.Witness(round))
		a.setWitnessed(index)
		asked()
		<-round.Done()
		end()
	}
	if a.l.Leading() && a.behind() {
		a.l.cfg.Log.Error("confirmed changes are lost: other nodes have seen a later state than the managers have", "seen", index, "last", a.l.raft.LastIndex())
	}
	a.setWitnessed(0)
}

func (a *auditor) setWitnessed(index uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.witnessed = index
}

// awaitLeader returns when a leader is known or the log is closed.
func (a *auditor) awaitLeader() {
	for changed := a.l.LeaderChanged(); a.l.Leader() == ""; changed = a.l.LeaderChanged() {
		select {
		case <-changed:
		case <-a.l.closed:
			return
		}
	}
}

// advance raises this manager's generation from time to time and stores the others'.
// It sleeps for as long as there is no other manager.
func (a *auditor) advance() {
	select {
	case <-a.met:
	case <-a.l.closed:
		return
	}
	tick := time.NewTicker(auditTick)
	defer tick.Stop()
	var raised time.Time
	var index uint64
	for {
		if a.gens.reverted() {
			raised = time.Time{}
		}
		age, last := time.Since(raised), a.l.raft.LastIndex()
		due := age >= idleGeneration || age >= busyGeneration && last != index
		if due && a.raise() {
			raised, index = time.Now(), last
			a.broadcast(routine)
		}
		a.flush()
		select {
		case <-tick.C:
		case <-a.l.closed:
			a.flush()
			return
		}
	}
}

// raise starts a generation and reports whether it did. It needs a leader: an old copy
// that counted on its own would in time overtake what the others remember.
func (a *auditor) raise() bool {
	if a.l.Leader() == "" || a.l.hasDiverged() || !a.caughtUp() {
		return false
	}
	err := a.gens.raise()
	if err != nil {
		a.l.cfg.Log.Debug("store this manager's generation", "error", err)
	}
	return err == nil
}

func (a *auditor) flush() {
	if err := a.gens.flush(); err != nil { // the next tick tries again
		a.l.cfg.Log.Debug("store the managers' generations", "error", err)
	}
}

// broadcast exchanges reports with all other voters. It closes the channel afterwards.
func (a *auditor) broadcast(p purpose) <-chan struct{} {
	done := make(chan struct{})
	a.l.watched.Go(func() {
		defer close(done)
		var calls sync.WaitGroup
		for _, id := range a.others() {
			calls.Go(func() { _, _ = a.call(id, a.report(p)) }) // an absent manager learns it later
		}
		calls.Wait()
	})
	return done
}

// farewell makes the others start a generation. When this manager returns, it then
// recognises every copy that was taken before it stopped.
func (a *auditor) farewell() {
	select {
	case <-a.broadcast(stopping):
	case <-time.After(farewellTimeout):
	}
}
