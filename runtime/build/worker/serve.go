package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/util/bklog"
	"github.com/moby/buildkit/util/grpcerrors"
	"google.golang.org/grpc"

	"github.com/dhow-project/dhow/runtime/build"
	"github.com/dhow-project/dhow/runtime/build/classic"
)

// tempDir is below the data directory.
const tempDir = "tmp"

// maxMessage is what BuildKit's clients may send: a context's list of files can be long.
const maxMessage = 64 << 20

// Serve runs the builder until the daemon closes in or a signal arrives. The daemon
// passes in the listener.
func Serve(in io.Reader, listener net.Listener) error {
	var s build.Settings
	lines := json.NewDecoder(in)
	if err := lines.Decode(&s); err != nil {
		return fmt.Errorf("read settings: %w", err)
	}
	debug.SetGCPercent(200) // saves 5% of build time for 45 MB, and only while the builder runs
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	ctx, end := context.WithCancel(ctx)
	defer end()
	go func() {
		defer end()
		_, _ = io.Copy(io.Discard, lines.Buffered()) // what follows the settings says nothing
		_, _ = io.Copy(io.Discard, in)               // until the daemon ends
	}()
	// A killed builder leaves mount points and partial files here. Remove them.
	temp := filepath.Join(s.DataDir, tempDir)
	if err := errors.Join(os.RemoveAll(temp), os.Setenv("TMPDIR", temp)); err != nil {
		return err
	}
	for _, dir := range []string{s.DataDir, s.RunDir, temp} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	if err := isolate(s.Processes()); err != nil {
		return err
	}
	c, err := newService(ctx, s)
	if err != nil {
		return fmt.Errorf("start BuildKit: %w", err)
	}
	srv := grpc.NewServer(grpc.MaxRecvMsgSize(maxMessage), grpc.MaxSendMsgSize(maxMessage),
		// With these an error tells its client the exit code and the Dockerfile's line.
		grpc.ChainUnaryInterceptor(grpcerrors.UnaryServerInterceptor, afterFailure(s, c.worker)), grpc.StreamInterceptor(grpcerrors.StreamServerInterceptor))
	c.Register(srv)
	clients := &connListener{conns: make(chan net.Conn), done: make(chan struct{})}
	go func() {
		if err := srv.Serve(clients); err != nil && !errors.Is(err, net.ErrClosed) {
			bklog.G(ctx).WithError(err).Error("serve BuildKit's clients")
		}
	}()
	h := &http.Server{Handler: c.handler(clients, s), ReadHeaderTimeout: time.Minute, BaseContext: func(net.Listener) context.Context { return ctx }}
	context.AfterFunc(ctx, func() { _ = h.Close() })
	if err := h.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	srv.Stop() // ends what is being built, and waits for it
	return c.Close()
}

// isolate gives the program a /proc of its own processes, and the OCI runtime
// a place for its records that goes with the program. The daemon's /proc moves to old.
func isolate(old string) error {
	if os.Getpid() != 1 { // not started by the daemon
		return nil
	}
	if err := syscall.Mount("", "/", "", syscall.MS_SLAVE|syscall.MS_REC, ""); err != nil {
		return fmt.Errorf("mounts of its own: %w", err)
	}
	if err := os.Mkdir(old, 0o700); err != nil {
		return err
	}
	if err := syscall.Mount("/proc", old, "", syscall.MS_BIND, ""); err != nil {
		return fmt.Errorf("keep the daemon's /proc: %w", err)
	}
	if err := syscall.Mount("proc", "/proc", "proc", syscall.MS_NOSUID|syscall.MS_NODEV|syscall.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	const records = "/run/runc"
	if err := os.MkdirAll(records, 0o700); err != nil {
		return err
	}
	if err := syscall.Mount("tmpfs", records, "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, "mode=700,size=16m"); err != nil {
		return fmt.Errorf("mount %s: %w", records, err)
	}
	return nil
}

// handler serves what the daemon passes on.
func (c *service) handler(clients *connListener, s build.Settings) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", classic.Handler(clients.client, func(l classic.Limits) (string, error) { return ensureCgroup("/sys/fs/cgroup", s.CgroupParent, l) }, s.DataDir))
	mux.HandleFunc("POST /session", func(w http.ResponseWriter, r *http.Request) {
		if err := c.sessions.HandleHTTPRequest(r.Context(), w, r); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	})
	mux.HandleFunc("POST /grpc", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "h2c" {
			http.Error(w, "upgrade to h2c", http.StatusUpgradeRequired)
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n"); err != nil {
			_ = conn.Close()
			return
		}
		clients.take(conn)
	})
	return mux
}

// connListener accepts connections that were upgraded from HTTP requests.
type connListener struct {
	conns chan net.Conn
	done  chan struct{}
}

// client returns an in-process BuildKit client.
func (c *connListener) client(ctx context.Context) (*client.Client, error) {
	return client.New(ctx, "", client.WithContextDialer(func(context.Context, string) (net.Conn, error) {
		here, there := net.Pipe()
		c.take(there)
		return here, nil
	}))
}

func (c *connListener) take(conn net.Conn) {
	select {
	case c.conns <- conn:
	case <-c.done:
		_ = conn.Close()
	}
}

func (c *connListener) Accept() (net.Conn, error) {
	select {
	case conn := <-c.conns:
		return conn, nil
	case <-c.done:
		return nil, net.ErrClosed
	}
}

func (c *connListener) Close() error {
	close(c.done)
	return nil
}

func (c *connListener) Addr() net.Addr { return &net.UnixAddr{Name: "upgraded", Net: "unix"} }
