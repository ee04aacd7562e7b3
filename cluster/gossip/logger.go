package gossip

import (
	"bytes"
	"context"
	"log"
	"log/slog"
	"sync"
)

// newLogger gives memberlist's log lines to slog, as debug messages: what it
// calls an error is a probe that failed, which is its daily work.
func newLogger(l *logWriter) *log.Logger { return log.New(l, "", 0) }

// logWriter takes memberlist's lines until it is closed: some of its goroutines
// outlive its Shutdown by a probe.
type logWriter struct {
	log *slog.Logger

	mu     sync.RWMutex
	closed bool // guarded by mu
}

func (w *logWriter) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
}

func (w *logWriter) Write(p []byte) (int, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if w.closed {
		return len(p), nil
	}
	msg := bytes.TrimSpace(p)
	for _, level := range []string{"[DEBUG] ", "[INFO] ", "[WARN] ", "[ERR] "} {
		msg = bytes.TrimPrefix(msg, []byte(level))
	}
	msg = bytes.TrimPrefix(msg, []byte("memberlist: "))
	if w.log.Enabled(context.Background(), slog.LevelDebug) {
		w.log.Debug(string(msg))
	}
	return len(p), nil
}
