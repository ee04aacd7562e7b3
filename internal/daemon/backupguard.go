package daemon

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/engine"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/volumes"
)

// guardedEngine wraps the engine for callers that must not disturb a backup. While a
// backup has quiesced a volume, any operation that could let a container write to it
// is held back. SIGKILL always passes, because a killed process cannot write.
type guardedEngine struct {
	*engine.Engine
	volumes *volumes.Manager
	log     *slog.Logger
	waits   bool // wait for the backup instead of returning a *volumes.BusyError
}

func (g guardedEngine) Start(ctx context.Context, ref string) error {
	return g.retryWhileBusy(ctx, ref, "start", func() error {
		// A caller that retries by itself fails early here; the engine would fail too. A
		// waiting caller must reach the engine, which clears ManuallyStopped, so that a stop
		// during the wait can be detected.
		if c, err := g.Inspect(ctx, ref); err == nil && !g.waits {
			done, err := g.volumes.Act(c.ID, volumesOf(c)...)
			done()
			if err != nil {
				return err
			}
		}
		return g.Engine.Start(ctx, ref)
	})
}

func (g guardedEngine) Stop(ctx context.Context, ref, signal string, grace *time.Duration) error {
	return g.guard(ctx, ref, "stop", func() error { return g.Engine.Stop(ctx, ref, signal, grace) })
}

func (g guardedEngine) Restart(ctx context.Context, ref, signal string, grace *time.Duration) error {
	var busy *volumes.BusyError
	err := g.guard(ctx, ref, "restart", func() error {
		err := g.Engine.Restart(ctx, ref, signal, grace)
		if errors.As(err, &busy) { // a backup began between the stop and the start
			return nil
		}
		return err
	})
	if err != nil || busy == nil {
		return err
	}
	return g.Start(context.WithoutCancel(ctx), ref)
}

func (g guardedEngine) Unpause(ctx context.Context, ref string) error {
	return g.guard(ctx, ref, "unpause", func() error { return g.Engine.Unpause(ctx, ref) })
}

func (g guardedEngine) Kill(ctx context.Context, ref, signal string) error {
	if signal == "" || signal == "KILL" || signal == "SIGKILL" || signal == "9" {
		return g.Engine.Kill(ctx, ref, signal)
	}
	return g.guard(ctx, ref, "signal", func() error { return g.Engine.Kill(ctx, ref, signal) })
}

func (g guardedEngine) CopyTo(ctx context.Context, ref, dir string, r io.Reader, opt runtime.CopyOptions) error {
	return g.guard(ctx, ref, "copy to", func() error { return g.Engine.CopyTo(ctx, ref, dir, r, opt) })
}

func (g guardedEngine) StatPath(ctx context.Context, ref, path string) (st *runtime.PathStat, err error) {
	err = g.retryWhileBusy(ctx, ref, "look into", func() (err error) {
		st, err = g.Engine.StatPath(ctx, ref, path)
		return err
	})
	return st, err
}

func (g guardedEngine) CopyFrom(ctx context.Context, ref, path string) (r io.ReadCloser, st *runtime.PathStat, err error) {
	err = g.retryWhileBusy(ctx, ref, "copy from", func() (err error) {
		r, st, err = g.Engine.CopyFrom(ctx, ref, path)
		return err
	})
	return r, st, err
}

// guard runs an operation that could let a container write. A container without a
// process needs no guard.
func (g guardedEngine) guard(ctx context.Context, ref, what string, do func() error) error {
	return g.retryWhileBusy(ctx, ref, what, func() error {
		c, err := g.Inspect(ctx, ref)
		if err != nil || c.State.Status != runtime.Running && c.State.Status != runtime.Paused {
			return do()
		}
		done, err := g.volumes.Act(c.ID)
		if err != nil {
			return err
		}
		defer done()
		return do()
	})
}

func (g guardedEngine) retryWhileBusy(ctx context.Context, ref, what string, do func() error) error {
	if !g.waits {
		return do()
	}
	waited := false
	return volumes.Patiently(ctx, func(busy *volumes.BusyError) {
		waited = true
		g.log.Info("container waits for a volume", "container", ref, "to", what, "volume", busy.Volume, "why", busy.Why)
	}, func() error {
		if c, err := g.Inspect(ctx, ref); waited && err == nil && c.State.ManuallyStopped && what != "stop" {
			return errStopped
		}
		return do()
	})
}

var errStopped = errors.New("it was stopped while it waited for a volume")

// volumesOf returns the named volumes that a container mounts.
func volumesOf(c *runtime.Container) (names []string) {
	for _, mt := range c.Spec.Mounts {
		if mt.Type == stack.MountVolume && mt.Source != "" {
			names = append(names, mt.Source)
		}
	}
	return names
}
