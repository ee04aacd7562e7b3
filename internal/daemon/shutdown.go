package daemon

import (
	"context"
	"errors"
	"sync"
	"time"
)

// departure stops the cluster node while the rest of the daemon still runs.
// Containers that stop during a host shutdown still need DNS and networks.
type departure struct {
	once      sync.Once
	requested chan struct{} // closed by leave
	left      chan struct{} // closed when the cluster node has stopped
}

func newDeparture() *departure {
	return &departure{requested: make(chan struct{}), left: make(chan struct{})}
}

// departTimeout is reached only if an operation hangs in the kernel.
const departTimeout = 30 * time.Second

// leave requests the departure and reports whether it finished within limit.
func (d *departure) leave(limit time.Duration) bool {
	d.once.Do(func() { close(d.requested) })
	select {
	case <-d.left:
		return true
	case <-time.After(limit):
		return false
	}
}

// runCluster runs the cluster node until ctx ends or a departure is requested.
func (n *node) runCluster(ctx context.Context) error {
	inner, leave := context.WithCancel(ctx)
	defer leave()
	go func() {
		select {
		case <-n.departure.requested:
			leave()
		case <-inner.Done():
		}
	}()
	err := n.cluster.Run(inner)
	defer close(n.departure.left)
	if ctx.Err() != nil || !errors.Is(err, context.Canceled) {
		return err
	}
	if err := n.cluster.Withdraw(); err != nil {
		n.cfg.Log.Warn("leave the other nodes", "error", err)
	}
	return nil
}

// shutdown stops all containers for a host shutdown, even if the caller stops
// waiting. It first cancels backups, because a stop signal would wake the containers
// that they paused. It then withdraws from the cluster, so that the managers see a
// lost node instead of failed tasks.
func (n *node) shutdown(ctx context.Context) error {
	n.cfg.Log.Info("this machine shuts down: its containers are stopped")
	n.endBackups()
	if !n.departure.leave(departTimeout) {
		n.cfg.Log.Warn("this machine goes down without having left its cluster: something that it does there hangs")
	}
	return n.engine.Shutdown(context.WithoutCancel(ctx))
}

// endBackups cancels running backups, which resumes the containers that they quiesced.
func (n *node) endBackups() {
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	n.backups.Close(ctx)
}
