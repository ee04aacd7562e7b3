package build

import (
	"context"
	"encoding/json"
	"errors"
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
