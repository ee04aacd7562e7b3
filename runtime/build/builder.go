package build

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/dhow-project/dhow/internal/durable"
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

// process is one run of dhow-build, together with the services that the daemon offers it.
type process struct {
	cmd    *exec.Cmd
	stdin  io.Closer
	cancel context.CancelFunc
	done   chan struct{} // closed after the process has exited and been cleaned up

	resumed bool // it was started to clean up; guarded by Builder.mu
}

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// terminate stops the process and waits for it.
func (p *process) terminate() {
	_ = p.stdin.Close()
	select {
	case <-p.done:
	case <-time.After(stopTimeout):
		_ = p.cmd.Process.Kill() // the kernel cleans up
		<-p.done
	}
}

// prepare makes the program's directories, and marks that it runs.
func (b *Builder) prepare(s Settings) error {
	if err := os.RemoveAll(s.RunDir); err != nil {
		return err
	}
	for _, dir := range []string{s.RunDir, s.DataDir} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	// After a power cut during a build, any of the steps' files may be incomplete.
	if boot, err := os.ReadFile(b.runningPath()); err == nil && string(boot) != durable.Boot() {
		b.cfg.Log.Warn("the machine went down while it built: the build cache begins anew")
		if err := os.Remove(filepath.Join(s.DataDir, "cache.db")); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return durable.WriteFile(b.runningPath(), []byte(durable.Boot()), 0o600) // the marker itself must survive a power cut
}

func (b *Builder) start() (_ *process, err error) {
	s := b.cfg.Settings
	s.Daemon = os.Getpid()
	if b.cfg.Gateway != nil {
		s.HostGateway = b.cfg.Gateway()
	}
	program, err := b.cfg.Program()
	if err != nil {
		return nil, err
	}
	if err := b.prepare(s); err != nil {
		return nil, err
	}
	var open []io.Closer
	defer func() {
		if err != nil {
			for _, c := range open {
				_ = c.Close()
			}
		}
	}()
	listen := func(path string) (*net.UnixListener, error) {
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
		if err == nil {
			open = append(open, l)
		}
		return l, err
	}
	images, err := listen(s.Images())
	if err != nil {
		return nil, err
	}
	networks, err := listen(s.Networks())
	if err != nil {
		return nil, err
	}
	api, err := listen(s.API())
	if err != nil {
		return nil, err
	}
	api.SetUnlinkOnClose(false)
	socket, err := api.File()
	if err != nil {
		return nil, err
	}
	open = append(open, socket)
	cmd := exec.Command(program, "serve") //nolint:noctx // it outlives the request that starts it
	cmd.ExtraFiles = []*os.File{socket}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS, Setpgid: true}
	cmd.Stdout, cmd.Stderr = logWriter{b.cfg.Log}, logWriter{b.cfg.Log}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	open = append(open, stdin)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	if err := json.NewEncoder(stdin).Encode(s); err != nil {
		return nil, errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	_, _ = api.Close(), socket.Close() // the child has its own descriptor
	b.cfg.Log.Info("builder started", "pid", cmd.Process.Pid)
	ctx, stop := context.WithCancel(context.Background())
	p := &process{cmd: cmd, stdin: stdin, cancel: stop, done: make(chan struct{})}
	go b.supervise(ctx, p, images, networks)
	return p, nil
}

// supervise serves the process until it exits, then releases its resources.
func (b *Builder) supervise(ctx context.Context, p *process, images, networks net.Listener) {
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := b.cfg.Lend(ctx, images); err != nil {
			b.cfg.Log.Error("serve the builder", "error", err)
		}
	})
	server := newNetworkServer(b.cfg.Networks)
	serving.Go(func() { server.serve(ctx, networks) })
	err := p.cmd.Wait()
	p.cancel()
	serving.Wait()
	if cerr := server.closeAll(); cerr != nil {
		b.cfg.Log.Error("networks of a build", "error", cerr)
	}
	if cerr := removeGroups(b.cfg.Settings.CgroupParent); cerr != nil && !errors.Is(cerr, fs.ErrNotExist) {
		b.cfg.Log.Warn("cgroups of a build", "error", cerr)
	}
	if rerr := os.RemoveAll(b.cfg.Settings.RunDir); rerr != nil {
		b.cfg.Log.Warn("remove what the builder left", "error", rerr)
	}
	if err == nil {
		if err := os.Remove(b.runningPath()); err != nil {
			b.cfg.Log.Warn("the next daemon will clean up after the builder for nothing", "error", err)
		}
		b.cfg.Log.Info("builder ended")
		close(p.done)
		return
	}
	b.cfg.Log.Error("the builder was cut off", "error", err)
	close(p.done)
	b.mu.Lock()
	again := !p.resumed
	b.mu.Unlock()
	if again { // only once, because the cleanup itself may be what crashes
		b.Resume()
	}
}

// logWriter sends the process's output to the debug log.
type logWriter struct{ log *slog.Logger }

func (l logWriter) Write(p []byte) (int, error) {
	l.log.Debug("builder", "says", string(p))
	return len(p), nil
}
