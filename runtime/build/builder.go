package build

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// IdleTime is how long the builder process stays up without clients.
const IdleTime = 5 * time.Minute

// stopTimeout is how long the process may take to exit before it is killed.
const stopTimeout = 10 * time.Second

// Networks creates the network sandboxes of RUN steps.
type Networks interface {
	Open(ctx context.Context, id string) (Sandbox, error)
	Close(ctx context.Context, id string) error
}

// Config configures a Builder.
type Config struct {
	Program  func() (string, error) // path of dhow-build, or why there is none
	Settings Settings
	Lend     func(context.Context, net.Listener) error // serves the image store
	Lent     func() bool                               // whether the image store keeps anything for the program
	Networks Networks
	Gateway  func() string // this machine's address as RUN sees it; "": not known
	Idle     time.Duration // 0: IdleTime
	Log      *slog.Logger
}

// Builder manages the dhow-build process. It is safe for concurrent use.
type Builder struct {
	cfg Config

	mu      sync.Mutex
	running *process // nil: none; guarded by mu
	clients int      // connections that are open; guarded by mu
	idle    *time.Timer
	closed  bool
}

// New returns a Builder that has started nothing yet.
func New(c Config) *Builder {
	if c.Idle == 0 {
		c.Idle = IdleTime
	}
	return &Builder{cfg: c}
}

// Used reports whether a build cache exists, either as records or as content that
// the image store still holds for deleted records.
func (b *Builder) Used() bool { return b.hasRecords() || b.cfg.Lent() }

func (b *Builder) hasRecords() bool {
	_, err := os.Stat(filepath.Join(b.cfg.Settings.DataDir, "cache.db"))
	return err == nil
}

// Dial connects to the builder process and starts it if necessary. The process stays
// up until it has had no connection for Config.Idle.
func (b *Builder) Dial(ctx context.Context) (net.Conn, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil, errors.New("the daemon is ending")
	}
	conn, err := b.connect(ctx)
	if err != nil && b.running != nil { // the process was killed: wait for its cleanup, then retry
		select {
		case <-b.running.done:
			conn, err = b.connect(ctx)
		case <-time.After(stopTimeout):
		case <-ctx.Done():
		}
	}
	if err != nil {
		return nil, err
	}
	b.clients++
	if b.idle != nil {
		b.idle.Stop()
	}
	return &clientConn{Conn: conn, release: sync.OnceFunc(b.release)}, nil
}

// connect fails when the program has just been killed.
func (b *Builder) connect(ctx context.Context) (net.Conn, error) {
	if b.running != nil && b.running.exited() {
		b.running = nil
	}
	if b.running == nil {
		p, err := b.start()
		if err != nil {
			return nil, fmt.Errorf("start the builder: %w", err)
		}
		b.running = p
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", b.cfg.Settings.API())
	if err != nil {
		return nil, fmt.Errorf("builder: %w", err)
	}
	return conn, nil
}

// Resume starts the process if the last one crashed or the cache records are lost,
// so that it cleans up without waiting for the next build.
func (b *Builder) Resume() {
	if _, err := os.Stat(b.runningPath()); err != nil && (b.hasRecords() || !b.cfg.Lent()) {
		return
	}
	conn, err := b.Dial(context.Background())
	if err != nil {
		b.cfg.Log.Warn("clean up after a build that was cut off", "error", err)
		return
	}
	defer conn.Close() //nolint:errcheck // nothing was sent
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.running != nil {
		b.running.resumed = true
	}
}

// RunningFile is in the data directory while the program runs.
const RunningFile = "running"

func (b *Builder) runningPath() string { return filepath.Join(b.cfg.Settings.DataDir, RunningFile) }

// clientConn is a connection that keeps the process alive until it is closed.
type clientConn struct {
	net.Conn
	release func()
}

func (c *clientConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// CloseWrite half-closes the connection, so that the response can still arrive.
func (c *clientConn) CloseWrite() error {
	if h, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return h.CloseWrite()
	}
	return nil
}

func (b *Builder) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.clients--
	if b.clients > 0 || b.closed {
		return
	}
	if b.idle == nil {
		b.idle = time.AfterFunc(b.cfg.Idle, b.stopIfIdle)
		return
	}
	b.idle.Reset(b.cfg.Idle)
}

func (b *Builder) stopIfIdle() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.clients == 0 && b.running != nil {
		b.running.terminate()
		b.running = nil
	}
}

// Close ends the program.
func (b *Builder) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	if b.idle != nil {
		b.idle.Stop()
	}
	if b.running != nil {
		b.running.terminate()
		b.running = nil
	}
	return nil
}
