package dispatch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// session is the leader's end of one node's stream. Receiving, sending, reading
// the state and storing run in separate goroutines, so that a slow node, a busy
// publisher or a slow disk does not delay heartbeats.
type session struct {
	term   *leaderTerm
	node   string
	stream serverStream
	limits rateLimits
	cancel context.CancelCauseFunc
	boot   string
	rivals []string      // guarded by term.mu; see leaseHolder.connect
	holds  chan struct{} // closed under term.mu when boot first holds the lease

	updates     chan *update                // unbuffered: to be sent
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
	return &session{
		term: t, node: node, stream: st, limits: limits, holds: make(chan struct{}),
		updates: make(chan *update), reports: make(chan *report, 1), described: newWakeup(), queued: newWakeup(),
	}
}

// run serves the session after its hello.
func (s *session) run(ctx context.Context, h *hello) error {
	ctx, s.cancel = context.WithCancelCause(ctx)
	defer s.cancel(nil)
	s.boot = h.Boot
	if !s.term.register(s, h.Description) {
		return s.stream.send(&fromServer{Bye: &bye{Reason: reasonNotLeader}})
	}
	defer s.term.unregister(s)
	s.term.server.log.Debug("session begins", "node", s.node, "tasks", len(h.Tasks))
	s.describe(h.Description)
	// These two may block in the stream, which closes only after run returns.
	// Waiting for them would let a node that does not read hold up the term's end.
	go func() { s.cancel(s.receiveLoop()) }()
	go func() { s.cancel(s.sendLoop(ctx)) }()
	var loops sync.WaitGroup
	loops.Go(func() { s.cancel(s.updateLoop(ctx, s.term.publisher.subscribe(s.node, h))) })
	if _, err := receive(ctx, s.holds); err == nil { // a clone must not overwrite what the original reported
		loops.Go(func() { s.storeReports(ctx) })
		s.storeDescriptions(ctx)
	}
	loops.Wait()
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

// updateLoop computes a batch whenever the node may lack something.
func (s *session) updateLoop(ctx context.Context, sub *subscription) error {
	defer sub.close()
	for first := true; sub.wake.wait(ctx); first = false {
		pause, err := s.sendBatch(ctx, sub, first)
		if err != nil {
			return err
		}
		sleep(ctx, pause)
	}
	return ctx.Err()
}

// sendBatch sends what the node lacks. The first batch is sent even if it is
// empty, because it tells the node that it is up to date. The returned pause
// grows with the work, so that a burst of changes is read in few steps.
func (s *session) sendBatch(ctx context.Context, sub *subscription, first bool) (pause time.Duration, err error) {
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
		if err := send(ctx, s.updates, part); err != nil {
			return 0, err
		}
	}
	return max(pause, s.limits.batch), nil
}

// sendLoop is the only writer of the stream. It flushes the outbox between updates.
func (s *session) sendLoop(ctx context.Context) error {
	w := &welcome{Protocol: protocol, Terms: s.term.leaseTerms()}
	if sole := s.term.server.cfg.Sole; sole != nil {
		w.Sole = sole()
	}
	err := s.stream.send(&fromServer{Welcome: w})
	for err == nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.queued:
		case u := <-s.updates:
			if err := s.stream.send(&fromServer{Update: u}); err != nil {
				return err
			}
		}
		err = s.flush()
	}
	return err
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
