package consensus

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// auditor keeps a manager whose disk was put back to an old copy out of elections.
// Raft assumes that a disk never forgets. A voter that has forgotten entries can elect
// a leader that lacks them, although they were confirmed.
type auditor struct {
	l       *Log
	gens    *generations
	started chan struct{} // closed when raft runs
	asked   chan struct{} // closed when the witnesses have been asked once
	met     chan struct{} // capacity 1: a report has arrived

	mu        sync.Mutex        // guards what follows
	heard     map[string]report // the latest of each manager that answers
	goal      position          // where the leader's log ended when it first called; zero: none has
	witnessed uint64            // a confirmed index, according to Config.Witness
}

// reportLife is how long a report counts. Candidates renew it at every attempt.
const reportLife = 5 * election

var errAbstains = errors.New("this manager's state is out of date: it takes no part in elections")

func newAuditor(l *Log) *auditor {
	return &auditor{
		l: l, gens: l.files.generations, heard: map[string]report{},
		started: make(chan struct{}), asked: make(chan struct{}), met: make(chan struct{}, 1),
	}
}

// others returns the IDs of the other voters.
func (a *auditor) others() (ids []string) {
	for _, s := range a.l.servers() {
		if s.Suffrage == raft.Voter && string(s.ID) != a.l.cfg.ID {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// recent returns the reports that still count.
func (a *auditor) recent() map[string]report {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.heard, func(_ string, r report) bool { return time.Since(r.received) > reportLife })
	return maps.Clone(a.heard)
}

// report describes this manager.
func (a *auditor) report(p purpose) report {
	<-a.started
	last := lastPosition(a.l.raft)
	return report{
		Node: a.l.cfg.ID, Purpose: p, Generations: a.gens.seen(), Term: a.l.raft.CurrentTerm(), Last: last,
		Led: a.l.Leader() != "", Reverted: a.reverted(), Newest: newest(last, a.others(), a.recent()),
	}
}

// call exchanges reports with another manager.
func (a *auditor) call(id string, own report) (report, error) {
	theirs, err := a.l.net.exchange(id, own)
	if err != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.heard, id)
		return report{}, err
	}
	a.learn(theirs)
	return theirs, nil
}

// answer handles another manager's call.
func (a *auditor) answer(theirs report) report {
	a.learn(theirs)
	var s sample
	switch theirs.Purpose {
	case stopping:
		a.raise()
	case wantSample:
		s = a.l.sample() // before the term is read, so that the term covers it
	case hasDiverged:
		if theirs.Term >= a.l.raft.CurrentTerm() && theirs.Sample == a.l.sample() {
			a.l.diverge(theirs.Node)
		}
	case routine:
	}
	own := a.report(routine)
	own.Sample = s
	return own
}

func (a *auditor) learn(r report) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r.received = time.Now()
	a.heard[r.Node] = r
	select {
	case a.met <- struct{}{}:
	default:
	}
	if !a.gens.merge(r.Generations) {
		return
	}
	a.goal = position{}
	if a.l.raft.LastIndex() > 0 { // an empty log is normal for a node that is promoted again
		a.l.cfg.Log.Error("the data directory was put back to an old copy: this manager does not vote until a leader has brought it up to date",
			"dir", a.l.cfg.Dir, "witness", r.Node)
	}
}

// follow notes how far a leader's log reaches. Anything that this manager once
// acknowledged, and that still matters, lies before that point.
func (a *auditor) follow(req *raft.AppendEntriesRequest) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if req.Term > a.goal.Term && req.LeaderCommitIndex > 0 {
		a.goal = position{req.Term, max(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))}
	}
}

// caughtUp reports whether this manager leads or has reached a leader's log since it
// started. That ends the reverted state.
func (a *auditor) caughtUp() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := lastPosition(a.l.raft)
	reached := a.goal.Term > 0 && last.Term == a.goal.Term && last.Index >= a.goal.Index
	if !reached && !a.l.Leading() {
		return false
	}
	if a.gens.reverted() {
		a.gens.settle()
		a.l.cfg.Log.Info("this manager is up to date and votes again", "index", last.Index)
	}
	return true
}

func (a *auditor) reverted() bool { return a.gens.reverted() && !a.caughtUp() }

// behind reports whether a witness has seen a confirmed entry beyond this log. With
// intact disks such a manager cannot win an election, so stopping it costs nothing.
func (a *auditor) behind() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.l.raft.LastIndex() < a.witnessed
}

// mayAsk returns nil if this manager may ask another for its vote. The two exchange
// reports first, so that neither acts on a disk that the other knows to be old.
func (a *auditor) mayAsk(id string) error {
	<-a.asked
	own := a.report(routine)
	if _, err := a.call(id, own); err != nil && !errors.Is(err, errNoReports) {
		return err
	}
	if a.l.hasDiverged() || (a.reverted() || a.behind()) && !own.Newest {
		return errAbstains
	}
	return nil
}

// mayVote reports whether raft may consider a candidate's request.
func (a *auditor) mayVote(candidate string) bool {
	return !a.reverted() || a.recent()[candidate].Newest
}

// Obstacles are the reasons, apart from the network, why no leader is elected.
type Obstacles struct {
	Reverted []string // managers that abstain because their disks are old copies, sorted
	Behind   bool     // other nodes have seen confirmed entries that this manager lacks
	Silent   []string // voters that do not answer
	Disk     error    // why this manager's last write failed; nil if it succeeded
}

// Obstacles returns what this manager knows. While there is a leader, only Disk is set.
func (l *Log) Obstacles() Obstacles {
	o := Obstacles{Disk: l.files.guard.failure()}
	if l.audit == nil || l.Leader() != "" {
		return o
	}
	o.Behind = l.audit.behind()
	if l.audit.reverted() {
		o.Reverted = append(o.Reverted, l.cfg.ID)
	}
	heard := l.audit.recent()
	for _, id := range l.audit.others() {
		switch r, ok := heard[id]; {
		case !ok:
			o.Silent = append(o.Silent, id)
		case r.Reverted:
			o.Reverted = append(o.Reverted, id)
		}
	}
	slices.Sort(o.Reverted)
	return o
}
