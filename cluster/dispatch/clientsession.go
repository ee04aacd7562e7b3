package dispatch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// clientSession is a node's end of a session.
type clientSession struct {
	connection
	client   *Client
	cancel   context.CancelCauseFunc // ends the session and closes its stream
	started  time.Time
	outgoing chan *fromClient // never full: holds the heartbeats of one lease and a report
	reports  chan *reportCall
	done     chan struct{}

	// Only the goroutine of run uses these.
	seq      uint64      // of the last heartbeat or report
	unacked  []timedBeat // oldest first
	inFlight *reportCall // the protocol allows one at a time
	parts    []*update   // of an incomplete batch
	synced   bool        // the first batch is applied
	granted  lease       // the longest that this session was granted
	withheld bool        // granted keeps the session alive, but is no lease of the node
	redirect string      // the successor that the leader named
}

type reportCall struct {
	report
	answer chan error // capacity 1
}

// maxParts bounds the updates of one batch.
const maxParts = 4096

func newClientSession(c *Client, conn connection, cancel context.CancelCauseFunc) *clientSession {
	return &clientSession{
		connection: conn, client: c, cancel: cancel, started: time.Now(),
		outgoing: make(chan *fromClient, 8), reports: make(chan *reportCall), done: make(chan struct{}),
	}
}

// report sends statuses and waits for the answer.
func (s *clientSession) report(ctx context.Context, statuses []stack.TaskReport) error {
	call := &reportCall{report{Reports: statuses}, make(chan error, 1)}
	for submit := s.reports; ; submit = nil {
		select {
		case submit <- call:
		case err := <-call.answer:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-s.done:
			return errors.New("the session with the leader ended before it answered")
		}
	}
}

// run makes s the client's session and returns the reason for its end.
func (s *clientSession) run(ctx context.Context) error {
	c := s.client
	c.session.Store(s)
	c.sessions.Add(1)
	c.connected.notify()
	incoming, descriptions := make(chan *fromServer), make(chan *fromClient)
	var loops sync.WaitGroup
	loops.Go(func() { s.cancel(s.receiveLoop(ctx, incoming)) })
	loops.Go(func() { s.sendLoop(ctx, descriptions) })
	loops.Go(func() { s.describeLoop(ctx, descriptions) })
	err := s.loop(ctx, incoming)
	s.cancel(err)
	c.session.Store(nil)
	close(s.done)
	loops.Wait()
	return err
}

// loop never blocks on the stream, so it notices a leader that stops answering.
func (s *clientSession) loop(ctx context.Context, incoming <-chan *fromServer) (err error) {
	var lastBeat time.Time
	beat := time.NewTimer(0)
	defer beat.Stop()
	for err == nil {
		beat.Reset(time.Until(lastBeat.Add(s.terms.Beat)))
		var overdue <-chan time.Time
		if len(s.unacked) > 0 {
			overdue = time.After(s.ackTimeout() - time.Since(s.unacked[0].at))
		}
		reports := s.reports
		if s.inFlight != nil {
			reports = nil
		}
		select {
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-overdue:
			err = fmt.Errorf("a heartbeat has had no answer for %v", time.Since(s.unacked[0].at).Round(time.Millisecond))
		case <-beat.C:
			s.seq++
			lastBeat = time.Now()
			s.unacked = append(s.unacked, timedBeat{s.seq, lastBeat})
			offer(s.outgoing, &fromClient{Beat: &heartbeat{s.seq}})
		case s.inFlight = <-reports:
			s.seq++
			s.inFlight.Seq = s.seq
			offer(s.outgoing, &fromClient{Report: &s.inFlight.report})
		case m := <-incoming:
			err = s.handle(m)
		}
	}
	return err
}

// ackTimeout is how long a heartbeat may go unanswered. A node gives up early to
// find another leader within its lease. A node that leads has no other to find,
// so it waits for as long as the answer could still grant a lease.
func (s *clientSession) ackTimeout() time.Duration {
	if s.leader == s.client.cfg.Node {
		return s.terms.Lease
	}
	return s.terms.Beat + s.terms.Beat/2
}

func (s *clientSession) handle(m *fromServer) error {
	switch {
	case m.Bye != nil:
		s.redirect = m.Bye.Leader
		return errors.New(m.Bye.Reason)
	case m.Ack != nil:
		s.handleAck(m.Ack)
	case m.Update != nil:
		return s.handleUpdate(m.Update)
	case m.Reported != nil && s.inFlight != nil && m.Reported.Seq == s.inFlight.Seq:
		if m.Reported.Error != "" {
			s.inFlight.answer <- errors.New(m.Reported.Error)
		}
		close(s.inFlight.answer)
		s.inFlight = nil
	}
	return nil
}

// handleAck notes a lease from the moment the heartbeat was sent.
func (s *clientSession) handleAck(a *ack) {
	i := slices.IndexFunc(s.unacked, func(b timedBeat) bool { return b.seq == a.Seq })
	if i < 0 {
		return
	}
	sent := s.unacked[i].at
	s.client.noteSkew(a, sent)
	s.terms, s.unacked = a.Terms, s.unacked[i+1:]
	if until := sent.Add(a.Terms.Lease); until.After(s.granted.until) {
		s.granted, s.withheld = lease{sent, until}, a.Withheld
	}
	s.extendLease()
}

// extendLease puts the granted lease into effect. It does nothing before the
// first batch, because the node's old tasks may run elsewhere by now.
func (s *clientSession) extendLease() {
	if l := s.granted; s.synced && !s.withheld && l.until.After(s.client.lease.Load().until) {
		s.client.lease.Store(&l)
	}
}

func (s *clientSession) handleUpdate(u *update) error {
	c := s.client
	// If this process was paused, the update may have waited in the connection
	// for a long time. A new session brings the current state.
	now := time.Now()
	leased := now.Before(s.granted.until) || now.Before(c.lease.Load().until)
	if !leased && now.Sub(s.started) > s.terms.Lease {
		return errors.New("the lease has ended: what was sent before does not count")
	}
	s.parts = append(s.parts, u)
	if len(s.parts) > maxParts {
		return errors.New("an update without an end")
	}
	if u.More {
		return nil
	}
	if had := c.Index(); !s.synced && u.Index < had {
		c.cfg.Log.Error("confirmed changes are lost: the leader's state is older than what this node has seen; was a manager put back to an old copy?",
			"leader", s.leader, "index", u.Index, "seen", had)
	}
	b, err := decodeBatch(s.parts...)
	if err == nil {
		err = c.replica.apply(b, u.Index)
	}
	if err != nil {
		c.replica.invalidate()
		return fmt.Errorf("apply an update: %w", err)
	}
	s.parts, s.synced = nil, true
	s.extendLease()
	c.setReady()
	return nil
}

func (s *clientSession) sendLoop(ctx context.Context, descriptions <-chan *fromClient) {
	for {
		var m *fromClient
		select {
		case <-ctx.Done():
			return
		case m = <-s.outgoing:
		case m = <-descriptions:
		}
		if err := s.stream.send(m); err != nil {
			if !errors.Is(err, io.EOF) { // after EOF, receiveLoop gets the reason
				s.cancel(err)
			}
			return
		}
	}
}

// describeLoop has its own goroutine because listing images and volumes can be slow.
func (s *clientSession) describeLoop(ctx context.Context, descriptions chan<- *fromClient) {
	for s.client.described.wait(ctx) {
		d := s.client.cfg.Describe().bounded()
		if send(ctx, descriptions, &fromClient{Describe: &d}) != nil {
			return
		}
	}
}

func (s *clientSession) receiveLoop(ctx context.Context, incoming chan<- *fromServer) error {
	for {
		m, err := s.stream.receive()
		if err == nil {
			err = send(ctx, incoming, m)
		}
		if err != nil {
			return err
		}
	}
}
