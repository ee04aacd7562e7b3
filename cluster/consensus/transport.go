package consensus

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// callTimeout bounds one call to another manager, and dialling it. A call may
// wait for the other's disk.
const callTimeout = 3 * time.Second

// connections kept to each other manager: heartbeats and entries go side by side.
const pooled = 3

// transport is raft's network transport over a Stream. It keeps account of what
// the others have answered.
type transport struct {
	*raft.NetworkTransport
	layer *layer
	fit   func() bool // whether this node may stand for election

	audit    *auditor
	screened chan raft.RPC // the calls that audit lets through

	mu       sync.Mutex
	peers    map[raft.ServerID]contact // guarded by mu
	compared map[raft.ServerID]uint64  // guarded by mu; the term in which a follower's log was last compared
}

// contact is what this node, as leader of a term, knows of another.
type contact struct {
	term  uint64
	sent  time.Time // of the newest call that it answered as a follower of this term
	heard time.Time // of its newest answer
	match uint64    // its log equals this node's up to here
}

func newTransport(id string, s Stream, log hclog.Logger, fit func() bool, audit *auditor) *transport {
	l := newLayer(id, s)
	// One call at a time to each follower: answers then come in the order of what
	// they answer, and many commands go in one call anyway.
	n := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: l, Logger: log, MaxPool: pooled, MaxRPCsInFlight: 1, Timeout: callTimeout,
	})
	return &transport{
		NetworkTransport: n, layer: l, fit: fit, audit: audit, screened: make(chan raft.RPC),
		peers: map[raft.ServerID]contact{}, compared: map[raft.ServerID]uint64{},
	}
}

// Consumer returns the calls that raft is to answer.
func (t *transport) Consumer() <-chan raft.RPC { return t.screened }

// compareLogs checks a follower's log once in each term, and again after a failed
// call, because the follower may have restarted with another disk.
func (t *transport) compareLogs(id raft.ServerID, term uint64) error {
	t.mu.Lock()
	done := t.compared[id] == term
	t.mu.Unlock()
	if done {
		return nil
	}
	if err := t.audit.mayReplicate(string(id), term); err != nil {
		return err
	}
	t.setCompared(id, term)
	return nil
}

// deposeIfForgotten turns errForgotten into an answer with a higher term, because raft
// has no call that makes a leader step down. It returns other errors unchanged.
func deposeIfForgotten(err error, term uint64, answer *uint64) error {
	if !errors.Is(err, errForgotten) {
		return err
	}
	*answer = term + 1
	return nil
}

func (t *transport) setCompared(id raft.ServerID, term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.compared[id] = term
}

// Close ends all connections.
func (t *transport) Close() error {
	err := t.NetworkTransport.Close()
	t.CloseStreams()
	return err
}

// AppendEntries sends entries, or a heartbeat, and notes the answer.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if args.PrevLogEntry > 0 || len(args.Entries) > 0 { // a heartbeat never waits
		if err := t.compareLogs(id, args.Term); err != nil {
			return deposeIfForgotten(err, args.Term, &resp.Term)
		}
	}
	sent := time.Now()
	if err := t.NetworkTransport.AppendEntries(id, target, args, resp); err != nil {
		t.setCompared(id, 0)
		return err
	}
	if resp.Success {
		match := args.PrevLogEntry
		if n := len(args.Entries); n > 0 {
			match = args.Entries[n-1].Index
		}
		t.note(id, contact{args.Term, sent, time.Now(), match})
	}
	return nil
}

// InstallSnapshot sends a whole state and notes the answer.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.compareLogs(id, args.Term); err != nil {
		return deposeIfForgotten(err, args.Term, &resp.Term)
	}
	sent := time.Now()
	if err := t.NetworkTransport.InstallSnapshot(id, target, args, resp, data); err != nil {
		t.setCompared(id, 0)
		return err
	}
	if resp.Success {
		t.note(id, contact{args.Term, sent, time.Now(), args.LastLogIndex})
	}
	return nil
}

func (t *transport) note(id raft.ServerID, c contact) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.peers[id]
	switch {
	case old.term > c.term:
		return
	case old.term == c.term:
		c.match = max(c.match, old.match)
		if old.sent.After(c.sent) {
			c.sent = old.sent
		}
	}
	t.peers[id] = c
}

// followed reports whether a node has answered as a follower of a term to what
// was sent since a time.
func (t *transport) followed(id raft.ServerID, term uint64, since time.Time) bool {
	c := t.contact(id, term)
	return !c.sent.Before(since) && !c.sent.IsZero()
}

// contact returns what is known of a node in a term.
func (t *transport) contact(id raft.ServerID, term uint64) contact {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.peers[id]; c.term == term {
		return c
	}
	return contact{}
}

// RequestPreVote asks for a vote on trial.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.ask(id, func() error { return t.NetworkTransport.RequestPreVote(id, target, args, resp) })
}

// RequestVote asks for a vote.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.ask(id, func() error { return t.NetworkTransport.RequestVote(id, target, args, resp) })
}

// ask requests a vote, unless this manager could not or must not lead.
func (t *transport) ask(id raft.ServerID, call func() error) error {
	if err := t.audit.mayAsk(string(id)); err != nil {
		return err
	}
	if !t.fit() {
		return errUnfit
	}
	return redial(call)
}

// redial makes a call once more for each kept connection that may have died
// unnoticed, as when the other was restarted: a lost question would cost an
// election timeout.
func redial(call func() error) error {
	start := time.Now()
	for i := 0; ; i++ {
		err := call()
		if err == nil || errors.Is(err, errNoReports) || i == pooled || time.Since(start) > heartbeat/4 {
			return err
		}
	}
}

var errUnfit = errors.New("this manager's log cannot be written: it does not stand for election")
