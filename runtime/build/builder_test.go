package build

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestMain is the program that the Builder starts, too: it answers until its
// standard input ends.
func TestMain(m *testing.M) {
	if len(os.Args) != 2 || os.Args[1] != "serve" {
		os.Exit(m.Run())
	}
	api, err := net.FileListener(os.NewFile(3, "front"))
	if err != nil {
		os.Exit(1)
	}
	go http.Serve(api, http.NotFoundHandler()) //nolint:errcheck,gosec // it ends with the program
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// TestIdle: the program stays while a connection is open, ends a while after the
// last one, and comes back.
func TestIdle(t *testing.T) {
	b := newBuilder(t, 20*time.Millisecond)
	for range 2 {
		first, err := b.Dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		second, err := b.Dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		b.mu.Lock()
		program := b.running
		b.mu.Unlock()
		_ = first.Close()
		_ = first.Close() // it counts once
		select {
		case <-program.done:
			t.Fatal("the program ended with a connection open")
		case <-time.After(100 * time.Millisecond):
		}
		_ = second.Close()
		<-program.done
		if _, err := os.Stat(b.runningPath()); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("it is marked as running: %v", err)
		}
	}
}

// TestDialAfterACrash: who comes while the rest of a killed program is removed gets the next one.
func TestDialAfterACrash(t *testing.T) {
	b := newBuilder(t, time.Minute)
	for range 3 {
		conn, err := b.Dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		b.mu.Lock()
		program := b.running
		b.mu.Unlock()
		if err := program.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, conn) // until it has ended
		_ = conn.Close()
	}
}

func newBuilder(t *testing.T, idle time.Duration) *Builder {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("NOT RUN: needs root (namespaces)")
	}
	dir, err := os.MkdirTemp("", "dhb") // sockets have short paths
	if err != nil {
		t.Fatal(err)
	}
	b := New(Config{
		Program: os.Executable, Idle: idle, Log: slog.New(slog.DiscardHandler),
		// It goes on for a moment when the program has ended.
		Lend: func(ctx context.Context, l net.Listener) error {
			<-ctx.Done()
			time.Sleep(50 * time.Millisecond)
			return l.Close()
		},
		Lent:     func() bool { return false },
		Settings: Settings{DataDir: filepath.Join(dir, "data"), RunDir: filepath.Join(dir, "run")},
	})
	t.Cleanup(func() {
		if err := errors.Join(b.Close(), os.RemoveAll(dir)); err != nil {
			t.Error(err)
		}
	})
	return b
}
