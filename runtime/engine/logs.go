package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/shim/logs"
)

// Logs calls emit with the entries that opt selects. Following ends when the
// container has ended for good, or is removed, with everything that it wrote.
func (e *Engine) Logs(ctx context.Context, ref string, opt runtime.LogOptions, emit func(runtime.LogEntry) error) error {
	c, err := e.find(ref)
	if err != nil {
		return err
	}
	if c.spec().Log.Driver == "none" {
		return fmt.Errorf("logs of container %s: its log driver is none: %w", c.name(), runtime.ErrInvalid)
	}
	path := e.store.logPath(c.id)
	following, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.waitEnd(following)
	}()
	err = logs.Follow(ctx, path, opt, ended, emit)
	cancel()
	<-ended
	if err == nil || errors.Is(err, fs.ErrNotExist) { // nothing was ever written, or the container is gone
		return ctx.Err()
	}
	return err
}

// waitEnd returns when the container runs no more and will not be restarted,
// or ctx ends. A container that never ran is waited for.
func (c *container) waitEnd(ctx context.Context) {
	for {
		c.mu.Lock()
		s, gone, changed := c.st.Status, c.gone, c.changed
		c.mu.Unlock()
		if gone || (!alive(s) && s != runtime.Restarting && s != runtime.Created) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
