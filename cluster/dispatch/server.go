package dispatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ServerConfig configures a Server. Node, Leader, LeaderChanged and Peer are required.
type ServerConfig struct {
	Node          string                                // ID
	Leader        func() string                         // ID of the leader; "": unknown
	LeaderChanged func() <-chan struct{}                // closed when Leader may answer differently
	Peer          func(net.Conn) (node string, ok bool) // at the other end of an authenticated connection
	Terms         func(nodes int) Terms                 // nil: DefaultTerms
	Sole          func() *uint64                        // the generation of this manager's disk while it is the only voter
	Log           *slog.Logger
}

// Server serves the sessions of all nodes while its manager leads, and
// redirects them to the leader otherwise.
type Server struct {
	cfg          ServerConfig
	log          *slog.Logger
	specs        *specCache
	grpc         *grpc.Server
	helloTimeout time.Duration

	term    atomic.Pointer[leaderTerm] // nil while another manager leads
	changed broadcast                  // of term or one of its sessions

	mu      sync.Mutex
	streams map[string]int // guarded by mu: open streams by node
}

const (
	maxStreams   = 16               // of one node; it needs one, and a second while the first ends
	leaderWait   = 10 * time.Second // how long a node may wait here for a leader
	electionWait = 2 * time.Second  // an election is over by then
)

// NewServer returns a server that redirects all nodes until Lead is called.
func NewServer(cfg ServerConfig) *Server {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Terms == nil {
		cfg.Terms = DefaultTerms
	}
	s := &Server{cfg: cfg, log: cfg.Log.With("part", "dispatch"), specs: newSpecCache(), helloTimeout: 10 * time.Second, streams: map[string]int{}}
	s.grpc = newGRPC(s)
	return s
}

// Serve accepts connections from l until Stop.
func (s *Server) Serve(l net.Listener) error {
	if err := s.grpc.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		return fmt.Errorf("serve agent sessions: %w", err)
	}
	return nil
}

// Stop ends Serve and closes its connections.
func (s *Server) Stop() { s.grpc.Stop() }

// Lead serves sessions from core for one leader term. The caller ends ctx when
// core loses the leadership. Lead returns after the last session has ended.
func (s *Server) Lead(ctx context.Context, core Core) error {
	if err := core.Verify(ctx); err != nil { // makes the previous leader's commits visible
		return fmt.Errorf("lead agent sessions: %w", err)
	}
	t, err := newLeaderTerm(s, core)
	if err != nil {
		return fmt.Errorf("lead agent sessions: %w", err)
	}
	if !s.term.CompareAndSwap(nil, t) {
		return errors.New("lead agent sessions: this manager leads already")
	}
	s.changed.notify()
	t.run(ctx)
	s.term.Store(nil)
	s.changed.notify()
	t.end(s.cfg.Leader())
	return context.Cause(ctx)
}

// Session is what the leader knows of a node. The times are on the leader's monotonic clock.
type Session struct {
	Connected   bool
	Heard       time.Time // the last heartbeat, or the end of a later stall of this process
	LeaseEnds   time.Time // the node's own lease has ended by then
	Description Description
}

// Sessions returns the nodes that have connected in this leader term by ID,
// including the leader's own. It returns nil while another manager leads.
func (s *Server) Sessions() map[string]Session {
	if t := s.term.Load(); t != nil {
		return t.sessions()
	}
	return nil
}

// Terms returns the terms of the leases that are granted now.
func (s *Server) Terms() Terms {
	if t := s.term.Load(); t != nil {
		return t.leaseTerms()
	}
	return s.cfg.Terms(0)
}

// Changed is closed when a node connects, disconnects, sends a new description
// or loses its lease.
func (s *Server) Changed() <-chan struct{} { return s.changed.next() }

// Recall ends the session of a node that was marked down, if it still has one.
// The node reconnects, which marks it up again. Its lease is not affected.
func (s *Server) Recall(node string) {
	if t := s.term.Load(); t != nil {
		t.disconnect(node, &bye{Leader: s.cfg.Node, Reason: "the node was marked down and must reconnect"})
	}
}

// handle serves one stream. The caller closes the stream when handle returns.
func (s *Server) handle(ctx context.Context, node string, st serverStream, limits rateLimits) error {
	open := s.countStreams(node, 1)
	defer s.countStreams(node, -1)
	if open > maxStreams {
		return status.Errorf(codes.ResourceExhausted, "node %s: too many calls at a time", node)
	}
	h, err := s.receiveHello(st)
	if err != nil {
		return err
	}
	t, redirect := s.awaitLeader(ctx, h.Lost)
	if t == nil {
		return st.send(&fromServer{Bye: redirect})
	}
	if refusal := t.refuseClone(ctx, node, h); refusal != nil {
		return st.send(&fromServer{Bye: refusal})
	}
	return newSession(t, node, st, limits).run(ctx, h)
}

func (s *Server) countStreams(node string, add int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streams[node] += add
	if s.streams[node] == 0 {
		delete(s.streams, node)
	}
	return s.streams[node]
}

func (s *Server) receiveHello(st serverStream) (*hello, error) {
	var m *fromClient
	var err error
	done := make(chan struct{})
	go func() { // ends with the stream
		defer close(done)
		m, err = st.receive()
	}()
	select {
	case <-done:
	case <-time.After(s.helloTimeout):
		return nil, status.Error(codes.DeadlineExceeded, "no hello came")
	}
	if err != nil {
		return nil, err
	}
	return m.Hello, nil
}

// awaitLeader returns this manager's term or a redirection. It waits out an
// election, so that nodes find the winner at once. A node may notice a dead
// leader first, so it is not sent back to the one it lost before electionWait.
func (s *Server) awaitLeader(ctx context.Context, lost string) (*leaderTerm, *bye) {
	deadline, electionOver := time.After(leaderWait), time.After(electionWait)
	for {
		elected, changed := s.cfg.LeaderChanged(), s.changed.next()
		if t := s.term.Load(); t != nil {
			return t, nil
		}
		if l := s.cfg.Leader(); l != "" && l != s.cfg.Node && l != lost {
			return nil, &bye{Leader: l, Reason: "another manager leads"}
		}
		select {
		case <-ctx.Done():
			return nil, &bye{Reason: "the call has ended"}
		case <-deadline:
			return nil, &bye{Reason: "no manager leads"}
		case <-electionOver:
			lost = ""
		case <-elected:
		case <-changed:
		}
	}
}
