package consensus

import (
	"errors"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/dhow-project/dhow/internal/durable"
)

// ErrDiverged means that this manager has applied commands that the leader lacks,
// because managers with old copies of their disks elected it. Raft would cut the log
// but keep the commands' effects, and the managers' states would differ for good.
var ErrDiverged = errors.New("this manager has confirmed changes that the leader lacks")

// errForgotten means that a follower has entries from this leader that the leader
// lacks. A virtual machine that is put back with its memory still leads.
var errForgotten = errors.New("this leader has forgotten entries that it had sent")

// fingerprint identifies an entry. Index and term are not enough, because managers
// that have forgotten a term use it a second time.
type fingerprint struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"` // 0: the entry is not in the log
	Sum   uint32 `json:"sum"`
}

// sample is the part of a follower's log that a leader compares with its own.
type sample struct {
	Applied fingerprint `json:"applied"`
	Last    fingerprint `json:"last"`
}

func (l *Log) fingerprint(index uint64) fingerprint {
	var e raft.Log
	if err := l.files.guard.GetLog(index, &e); err != nil {
		return fingerprint{Index: index}
	}
	return fingerprint{index, e.Term, crc32.Checksum(e.Data, castagnoli)}
}

func (l *Log) sample() sample {
	return sample{l.fingerprint(l.fsm.applied.Load()), l.fingerprint(l.raft.LastIndex())}
}

// contradicts reports whether Raft could not have produced both a follower's sample and
// the leader's entries at the same indexes. end has the leader's term and last index.
func (s sample) contradicts(leader sample, end position) bool {
	switch {
	case s.Applied.Index > end.Index, s.Last.Index > end.Index && s.Last.Term == end.Term:
		return true
	case s.Applied.Term > 0 && leader.Applied.Term > 0 && s.Applied != leader.Applied:
		return true
	}
	return s.Last.Term == leader.Last.Term && s.Last != leader.Last
}

// mayReplicate returns nil if the leader of a term may send entries to a follower.
// If their logs contradict each other, it tells the follower.
func (a *auditor) mayReplicate(id string, term uint64) error {
	theirs, err := a.call(id, a.report(wantSample))
	if errors.Is(err, errNoReports) {
		return nil
	}
	if err != nil {
		return err
	}
	s := theirs.Sample
	own := sample{a.l.fingerprint(s.Applied.Index), a.l.fingerprint(s.Last.Index)}
	if theirs.Term > term || !s.contradicts(own, position{term, a.l.raft.LastIndex()}) {
		return nil // raft deals with a higher term
	}
	verdict := a.report(hasDiverged)
	if verdict.Term != term || !a.l.Leading() {
		return raft.ErrNotLeader // a successor may have cut this log meanwhile
	}
	if s.Last.Term == term && a.l.net.contact(raft.ServerID(id), term).match > 0 {
		a.l.cfg.Log.Error("this machine was put back to an old copy while it led: it steps down", "witness", id)
		return errForgotten
	}
	a.l.cfg.Log.Error("a manager has confirmed changes that this leader lacks; its log says where it saves them", "manager", id)
	verdict.Sample = s
	_, err = a.call(id, verdict)
	return errors.Join(ErrDiverged, err)
}

// overwritesApplied reports whether a request would replace an applied entry. It
// catches leaders of older releases, which do not compare samples.
func (l *Log) overwritesApplied(req *raft.AppendEntriesRequest) bool {
	applied := l.fsm.applied.Load()
	for _, e := range req.Entries {
		if e.Index > applied {
			break
		}
		if own := l.fingerprint(e.Index); own.Term > 0 && own.Term != e.Term {
			return req.Term >= l.raft.CurrentTerm()
		}
	}
	return false
}

func (l *Log) diverge(leader string) {
	l.divergeOnce.Do(func() {
		l.cfg.Log.Error("confirmed changes are cut away: the leader lacks them, because managers were put back to old copies of their data",
			"leader", leader, "applied", l.fsm.applied.Load())
		close(l.diverged)
	})
}

// Diverged is closed when ErrDiverged applies. The log then takes no more entries.
// Save the state, call Discard, and open the log again.
func (l *Log) Diverged() <-chan struct{} { return l.diverged }

func (l *Log) hasDiverged() bool {
	select {
	case <-l.diverged:
		return true
	default:
		return false
	}
}

// Discard makes the next Open start with an empty log. The manager keeps its term and
// its last vote, and abstains until a leader has filled the log.
func (l *Log) Discard() error {
	if err := l.files.generations.forfeit(); err != nil {
		return err
	}
	return durable.Replace(discardPath(l.cfg.Dir), nil, 0o600, true)
}

func discardPath(dir string) string { return filepath.Join(dir, "discard") }

// finishDiscard does what Discard has asked for. It is safe to repeat after a crash.
func finishDiscard(dir string) error {
	if _, err := os.Stat(discardPath(dir)); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	logDir := filepath.Join(dir, "raft")
	entries, err := os.ReadDir(logDir)
	for _, e := range entries {
		if e.Name() != "vote" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(logDir, e.Name())))
		}
	}
	if err := errors.Join(err, durable.Sync(logDir), durable.Remove(filepath.Join(dir, "mark"))); err != nil {
		return err
	}
	return durable.Remove(discardPath(dir))
}
