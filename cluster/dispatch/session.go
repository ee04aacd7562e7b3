package dispatch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// session is the leader's end of one node's stream. Receiving, sending and
// storing run in separate goroutines, so that neither a slow node nor a slow
// disk delays heartbeats.
type session struct {
	term   *leaderTerm
	node   string
	stream serverStream
	limits rateLimits
	cancel context.CancelCauseFunc

	reports     chan *report                // capacity 1: to be stored
	reporting   atomic.Bool                 // from the arrival of a report until its answer is sent
	description atomic.Pointer[Description] // the latest
	described   wakeup                      // description is not stored yet
	queued      wakeup                      // outbox is not empty

	mu     sync.Mutex
	outbox outbox // guarded by mu
}

// outbox holds the short messages, which overtake updates. It cannot grow,
// however slowly the node reads.
type outbox struct {
	ack      *ack
	reported *reported
	bye      *bye
}

const (
	maxBatchPause    = 10 * time.Millisecond
	byeTimeout       = time.Second            // for a node to read its last message
	descriptionRetry = 250 * time.Millisecond // after storing one has failed
)

func newSession(t *leaderTerm, node string, st serverStream, limits rateLimits) *session {
	return &session{term: t, node: node, stream: st, limits: limits, reports: make(chan *report, 1), described: newWakeup(), queued: newWakeup()}
}

// run serves the session after its hello.
func (s *session) run(ctx context.Context, h *hello) error {
	ctx, s.cancel = context.WithCancelCause(ctx)
	defer s.cancel(nil)
	if !s.term.register(s, h.Description) {
		return s.stream.send(&fromServer{Bye: &bye{Reason: reasonNotLeader}})
	}
	defer s.term.unregister(s)
	s.term.server.log.Debug("session begins", "node", s.node, "tasks", len(h.Tasks))
	s.describe(h.Description)
	// These two may block in the stream, which closes only after run returns.
	// Waiting for them would let a node that does not read hold up the term's end.
	go func() { s.cancel(s.receiveLoop()) }()
	go func() { s.cancel(s.sendLoop(ctx, s.term.publisher.subscribe(s.node, h))) }()
	var storing sync.WaitGroup
	storing.Go(func() { s.storeReports(ctx) })
	s.storeDescriptions(ctx)
	storing.Wait()
	err := context.Cause(ctx)
	s.term.server.log.Debug("session ends", "node", s.node, "error", err)
	if errors.Is(err, errBye) || errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

var errBye = errors.New("the leader has ended the session")

// stop ends the session with a last message.
func (s *session) stop(b *bye) {
	s.queue(func(o *outbox) {
		if o.bye == nil {
			o.bye = b
			time.AfterFunc(byeTimeout, func() { s.cancel(errBye) })
		}
	})
}

func (s *session) queue(add func(*outbox)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	add(&s.outbox)
	s.queued.signal()
}

func (s *session) receiveLoop() error {
	for {
		m, err := s.stream.receive()
		switch {
		case err != nil:
			return err
		case m.Beat != nil:
			s.term.heartbeat(s, m.Beat.Seq)
		case m.Describe != nil:
			s.term.update(s, func(n *registration) { n.description = *m.Describe })
			s.describe(*m.Describe)
		case m.Report != nil:
			if !s.reporting.CompareAndSwap(false, true) {
				return errors.New("a report came before the last one was answered")
			}
			s.reports <- m.Report
		}
	}
}

func (s *session) storeReports(ctx context.Context) {
	for {
		r, err := receive(ctx, s.reports)
		if err != nil {
			return
		}
		valid, err := r.usable()
		if err != nil {
			s.term.server.log.Warn("a node reports an invalid status", "node", s.node, "error", err)
		}
		answer := &reported{Seq: r.Seq}
		if err := s.term.core.Report(ctx, s.node, valid); err != nil {
			answer.Error = err.Error()
		}
		s.queue(func(o *outbox) { o.reported = answer })
	}
}

func (s *session) describe(d Description) {
	s.description.Store(&d)
	s.described.signal()
}

// storeDescriptions stores the node's latest description. It retries after a
// failure, because the node sends each description only once.
func (s *session) storeDescriptions(ctx context.Context) {
	for s.described.wait(ctx) && ctx.Err() == nil {
		pause := s.limits.description
		if err := s.term.core.Hello(ctx, s.node, *s.description.Load()); err != nil && ctx.Err() == nil {
			s.term.server.log.Warn("store a node's description", "node", s.node, "error", err)
			if !errors.Is(err, ErrRefused) {
				pause = max(pause, descriptionRetry)
				s.described.signal()
			}
		}
		sleep(ctx, pause)
	}
}

// sendLoop is the only writer of the stream.
func (s *session) sendLoop(ctx context.Context, sub *subscription) error {
	defer sub.close()
	err := s.stream.send(&fromServer{Welcome: &welcome{protocol, s.term.leaseTerms()}})
	changed, first := sub.wake, true // changed is nil during the pause after a batch
	var resume <-chan time.Time
	for err == nil {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-s.queued:
			err = s.flush()
		case <-resume:
			changed = sub.wake
		case <-changed:
			var pause time.Duration
			pause, err = s.sendBatch(sub, first)
			changed, resume, first = nil, time.After(pause), false
		}
	}
	return err
}

// sendBatch sends what the node lacks. The first batch is sent even if it is
// empty, because it tells the node that it is up to date. The returned pause
// grows with the work, so that a burst of changes is read in few steps.
func (s *session) sendBatch(sub *subscription, first bool) (pause time.Duration, err error) {
	start := time.Now()
	b, index, err := sub.next()
	if err != nil {
		return 0, fmt.Errorf("update node %s: %w", s.node, err)
	}
	pause = min(4*time.Since(start), maxBatchPause)
	if len(b) == 0 && !first {
		return pause, nil
	}
	for _, part := range b.encode(index, partSize) {
		if err := s.stream.send(&fromServer{Update: part}); err != nil {
			return 0, err
		}
		if err := s.flush(); err != nil {
			return 0, err
		}
	}
	return max(pause, s.limits.batch), nil
}

// flush sends the outbox.
func (s *session) flush() error {
	s.mu.Lock()
	o := s.outbox
	s.outbox = outbox{}
	s.mu.Unlock()
	if o.reported != nil {
		s.reporting.Store(false)
		if err := s.stream.send(&fromServer{Reported: o.reported}); err != nil {
			return err
		}
	}
	switch {
	case o.bye != nil:
		return errors.Join(errBye, s.stream.send(&fromServer{Bye: o.bye}))
	case o.ack != nil:
		return s.stream.send(&fromServer{Ack: o.ack})
	}
	return nil
}
