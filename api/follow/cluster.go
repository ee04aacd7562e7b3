package follow

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/runtime"
)

// AnswerTimeout is how long a node may take for a request that waits for nothing.
const AnswerTimeout = 3 * time.Second

// retryInterval is the pause before a broken stream is opened again.
const retryInterval = 500 * time.Millisecond

// Daemon is the part of [client.Client] that this package uses.
type Daemon interface {
	Peers(ctx context.Context) ([]api.Peer, error)
	ContainersEverywhere(ctx context.Context, opt client.ListOptions) ([]api.Container, []api.Missing, error)
	WatchStack(ctx context.Context, name string, each func(api.StackStatus) error) error
	Logs(ctx context.Context, container string, opt runtime.LogOptions, timestamps bool, stdout, stderr io.Writer) error
	// EventsOf reads the events of the daemon's own node if node is empty.
	EventsOf(ctx context.Context, node string, since, until time.Time, f client.Filters, each func(api.EventMessage) error) error
}

// Cluster reads from all nodes and tracks which of them are missing. It is safe
// for concurrent use.
type Cluster struct {
	daemon    Daemon
	onMissing func(api.Missing)

	mu       sync.Mutex
	several  bool              // guarded by mu; a container list has involved more than one node
	unlisted map[string]string // guarded by mu; by node ID, why the last container list lacks the node
	reported map[string]bool   // guarded by mu; by node ID, the current outage was passed to onMissing
}

// New returns a Cluster that reads through d. It calls onMissing, which may be
// nil, once for each outage of a node. onMissing must not use the Cluster.
func New(d Daemon, onMissing func(api.Missing)) *Cluster {
	return &Cluster{daemon: d, onMissing: onMissing, reported: map[string]bool{}}
}

// Several reports whether the container lists so far involved more than one node.
func (c *Cluster) Several() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.several
}

// Unlisted reports whether the last container list lacks a node, and why.
func (c *Cluster) Unlisted(nodeID string) (reason string, unlisted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reason, unlisted = c.unlisted[nodeID]
	return reason, unlisted
}

// Lost reports whether a request about ct failed because its node is unreachable.
// If so, the node is reported as missing and the caller can continue without it.
func (c *Cluster) Lost(ct Container, err error) bool {
	lost := client.IsUnavailable(err) || isCut(err) && c.Several()
	if lost {
		c.report(missing(ct.Node.ID, ct.Node.Hostname, err))
	}
	return lost
}

// PeerLost is Lost for a request to a node. The daemon's own node is never lost.
func (c *Cluster) PeerLost(p api.Peer, err error) bool {
	lost := !p.Self && (client.IsUnavailable(err) || isCut(err) || errors.Is(err, context.DeadlineExceeded))
	if lost {
		c.report(missing(p.ID, p.Hostname, err))
	}
	return lost
}

// recordList notes which nodes contributed to a container list.
func (c *Cluster) recordList(list []Container, absent []api.Missing) {
	unlisted := map[string]string{}
	for _, m := range absent {
		unlisted[m.Node] = m.Reason
		m.Hostname = cmp.Or(m.Hostname, m.Node)
		c.report(m)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.unlisted {
		if _, still := unlisted[id]; !still {
			delete(c.reported, id) // no stream ends an outage that only a list has seen
		}
	}
	c.unlisted = unlisted
	c.several = c.several || len(absent) > 0
	for i := range list {
		c.several = c.several || list[i].Node.ID != list[0].Node.ID
	}
}

func (c *Cluster) report(m api.Missing) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.reported[m.Node] && c.onMissing != nil {
		c.onMissing(m)
	}
	c.reported[m.Node] = true
}

// recovered ends the outage of a node, so that the next one is reported again.
func (c *Cluster) recovered(nodeID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.reported, nodeID)
}

// missing describes a node whose request failed with err.
func missing(id, hostname string, err error) api.Missing {
	m := api.Missing{Node: id, Hostname: hostname}
	switch {
	case isCut(err):
		m.Reason = "connection lost"
	case errors.Is(err, context.DeadlineExceeded):
		m.Reason = "does not answer"
	default:
		m.Reason = strings.TrimPrefix(err.Error(), "node "+hostname+": ")
	}
	return m
}

func isCut(err error) bool {
	var cut *client.Cut
	return errors.As(err, &cut)
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
