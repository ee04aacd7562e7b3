package dispatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// ClientConfig configures a Client. Node, Dial, Managers and Describe are required.
type ClientConfig struct {
	Node     string // ID
	Cluster  string // ID; a cache of another cluster is ignored
	Dial     func(ctx context.Context, node string) (net.Conn, error)
	Managers func() []string        // IDs, the most likely leader first; those of the last view are tried too
	Local    func() *Server         // this node's server while it leads, else nil
	Wake     func() <-chan struct{} // closed when Local or Managers may answer differently
	Describe func() Description     // called for each session and after Refresh
	Cache    string                 // file that keeps the node's tables; "": none
	Boot     string                 // identifies the running system across restarts of the daemon
	Refused  func(reason string)    // called when the leader refuses this machine as a clone
	Log      *slog.Logger

	// Vet returns an error for a leader that this node must not follow. sole is the
	// result of its ServerConfig.Sole.
	Vet func(ctx context.Context, leader string, sole *uint64) error
}

// Client is a node's side of the protocol, and the agent's source of tasks.
type Client struct {
	cfg       ClientConfig
	log       *slog.Logger
	replica   *replica
	cache     *cache
	restored  bool // the replica was loaded from the cache
	ready     chan struct{}
	setReady  func()
	described wakeup // Describe answers differently

	session   atomic.Pointer[clientSession] // nil while there is none
	sessions  atomic.Uint64
	skew      atomic.Int64 // see ClockSkew
	connected broadcast
	lease     atomic.Pointer[lease] // never nil
}

// lease is a node's permission to act for the cluster, on its own monotonic clock.
type lease struct{ from, until time.Time }

const (
	cacheDelay       = 2 * time.Second  // how long a starting node prefers a leader to its cache
	leaderCacheDelay = 15 * time.Second // the same, while the node itself leads
	sessionWait      = 3 * time.Second  // how long a report waits for a session
	reportSize       = 512              // statuses in one message
	minBackoff       = 50 * time.Millisecond
	maxBackoff       = 2 * time.Second
)

// NewClient returns a client that answers from its cache until Run reaches a leader.
func NewClient(cfg ClientConfig) *Client {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Local == nil {
		cfg.Local = func() *Server { return nil }
	}
	if cfg.Wake == nil {
		cfg.Wake = func() <-chan struct{} { return nil }
	}
	c := &Client{cfg: cfg, log: cfg.Log.With("part", "dispatch"), replica: newReplica(), ready: make(chan struct{}), described: newWakeup()}
	c.setReady = sync.OnceFunc(func() { close(c.ready) })
	c.lease.Store(&lease{})
	if cfg.Cache != "" {
		c.cache = &cache{cfg.Cache, cfg.Cluster, cfg.Node, c.replica, c.log}
		c.restored = c.cache.load()
	}
	return c
}

// Ready is closed when the caller may act on Assignments: after the first batch
// from a leader, or after a delay if there is a cache. The cache is the second
// choice because it lags, and may show a finished task as running or a completed
// restart as pending.
func (c *Client) Ready() <-chan struct{} { return c.ready }

// Changed is closed when Assignments, View or Directory may answer differently.
func (c *Client) Changed() <-chan struct{} { return c.replica.changed.next() }

// Assignments returns the tasks of this node, sorted by ID.
func (c *Client) Assignments(node string) []stack.Assignment {
	if node != c.cfg.Node {
		return nil
	}
	return c.replica.readAssignments()
}

// View returns the last known view of the cluster.
func (c *Client) View() View { return c.replica.readView() }

// Index returns the index of the state that the view and the tasks include.
func (c *Client) Index() uint64 { return c.replica.readIndex() }

// Directory returns the directory of a network by name, or of the published
// ports (""); nil if it is unknown. The pointer changes only with the content.
func (c *Client) Directory(topic string) *stack.Directory { return c.replica.readDirectory(topic) }

// Lease returns the start and the end of the latest lease; zero if there never was one.
func (c *Client) Lease() (from, until time.Time) {
	l := c.lease.Load()
	return l.from, l.until
}

// Leader returns the manager that this node has a session with, or "".
func (c *Client) Leader() string {
	if s := c.session.Load(); s != nil {
		return s.leader
	}
	return ""
}

// Sessions counts the sessions since the start.
func (c *Client) Sessions() uint64 { return c.sessions.Load() }

// Refresh sends the node's description again.
func (c *Client) Refresh() { c.described.signal() }

// Suspect ends the session with a manager that gossip reports dead, so that
// another one is tried at once.
func (c *Client) Suspect(node string) {
	if s := c.session.Load(); s != nil && s.leader == node {
		s.cancel(errors.New("the other nodes say that it is dead"))
	}
}

// Report returns when the leader has stored the statuses. After an error they
// may or may not be stored, and the caller reports them again.
func (c *Client) Report(ctx context.Context, reports []stack.TaskReport) error {
	for part := range slices.Chunk(reports, reportSize) {
		s, err := c.awaitSession(ctx)
		if err == nil {
			err = s.report(ctx, truncateMessages(part))
		}
		if err != nil {
			return fmt.Errorf("report status: %w", err)
		}
		c.replica.setStatuses(part)
	}
	return nil
}

func (c *Client) awaitSession(ctx context.Context) (*clientSession, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, sessionWait, errors.New("no manager that leads can be reached"))
	defer cancel()
	for {
		connected := c.connected.next()
		if s := c.session.Load(); s != nil {
			return s, nil
		}
		if _, err := receive(ctx, connected); err != nil {
			return nil, err
		}
	}
}

// Run keeps a session with the leader until ctx ends.
func (c *Client) Run(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	if c.cache != nil {
		background.Go(func() { c.cache.run(ctx) })
	}
	if c.restored {
		background.Go(func() { c.fallBackToCache(ctx) })
	}
	var hint leaderHint
	for backoff := minBackoff; ctx.Err() == nil; {
		wake := c.cfg.Wake()
		if c.runSession(ctx, &hint) {
			backoff = minBackoff
			continue
		}
		select {
		case <-ctx.Done():
		case <-wake:
		case <-time.After(backoff/2 + rand.N(backoff/2)):
		}
		backoff = min(2*backoff, maxBackoff)
	}
	return ctx.Err()
}

// fallBackToCache makes the client ready if no leader does so in time. A node
// that leads waits longer, because its first batch depends only on its own start.
func (c *Client) fallBackToCache(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, leaderCacheDelay)
	defer cancel()
	if !sleep(ctx, cacheDelay) {
		return
	}
	if local := c.cfg.Local(); local != nil {
		_ = c.watchLeadership(limited, local) // the reason does not matter
	}
	if ctx.Err() == nil {
		c.setReady()
	}
}

// runSession finds the leader, runs one session and updates the hint. It
// reports whether the session brought the replica up to date.
func (c *Client) runSession(ctx context.Context, hint *leaderHint) bool {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	local := c.cfg.Local()
	watching.Go(func() { cancel(c.watchLeadership(ctx, local)) })
	conn, err := c.findLeader(ctx, local, *hint)
	if err != nil {
		hint.next = ""
		c.log.Debug("no session with a leader", "error", err)
		return false
	}
	s := newClientSession(c, conn, cancel)
	c.log.Info("session with the leader", "leader", s.leader)
	err = s.run(ctx)
	c.log.Info("session with the leader has ended", "leader", s.leader, "next", s.redirect, "error", err)
	*hint = leaderHint{next: s.redirect}
	if s.redirect == "" {
		hint.lost = s.leader
	}
	return s.synced
}

// watchLeadership returns when this node gains or loses the leadership.
func (c *Client) watchLeadership(ctx context.Context, was *Server) error {
	for {
		wake := c.cfg.Wake()
		if c.cfg.Local() != was {
			return errors.New("this node's leadership has changed")
		}
		if _, err := receive(ctx, wake); err != nil {
			return err
		}
	}
}
