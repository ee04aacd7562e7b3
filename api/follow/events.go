package follow

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/internal/wallclock"
)

// discoveryInterval is how often a stream of events looks for nodes that have joined.
const discoveryInterval = 2 * time.Second

// EventOptions selects events. The zero value selects all future events.
type EventOptions struct {
	Stack    string         // only events of this stack's containers
	Services []string       // only events of these services' containers
	Filters  client.Filters // those of Docker's GET /events
	Since    time.Time      // zero: now
	Until    time.Time      // zero: no end

	// Unsorted delivers past events as they arrive, so no node waits for another.
	Unsorted bool

	// CatchUp resumes each node's stream until a request made after Until has
	// succeeded. A node that shuts down or drops a slow reader ends its stream
	// just as it does at Until. CatchUp needs Since and Until.
	CatchUp bool
}

// Events calls each with the events of all nodes, one call at a time, and stops at
// the first error of each. If the cluster has several nodes, the attribute "node"
// of an event holds the hostname.
func (c *Cluster) Events(ctx context.Context, opt EventOptions, each func(api.EventMessage) error) error {
	r := &eventReader{cluster: c, opt: opt, filters: opt.filters(), each: each}
	peers, err := c.daemon.Peers(ctx)
	if err != nil { // a daemon without cluster support; any other cause fails the next request too
		peers = []api.Peer{{Self: true}}
	}
	since, now := opt.Since, wallclock.Now()
	r.several.Store(len(peers) > 1)
	if len(peers) > 1 && !opt.Unsorted && since.Before(now) { // one node sends its history in order by itself
		if !opt.Until.IsZero() && !opt.Until.After(now) {
			return r.history(ctx, peers, opt.Until)
		}
		if err := r.history(ctx, peers, now); err != nil {
			return err
		}
		since = now.Add(time.Nanosecond)
	}
	err = r.live(ctx, peers, since)
	return cmp.Or(ctx.Err(), err)
}

func (o EventOptions) filters() client.Filters {
	if o.Stack == "" {
		return o.Filters
	}
	f := client.Filters{"type": {"container"}}
	maps.Copy(f, o.Filters)
	f["label"] = append(slices.Clone(f["label"]), LabelStack+"="+o.Stack)
	return f
}

// eventReader is the state of one call of Events.
type eventReader struct {
	cluster *Cluster
	opt     EventOptions
	filters client.Filters
	several atomic.Bool // the cluster has more than one node

	mu   sync.Mutex // serialises each
	each func(api.EventMessage) error
}

// history delivers the past events of all nodes, sorted by time.
func (r *eventReader) history(ctx context.Context, peers []api.Peer, until time.Time) error {
	if r.opt.Since.IsZero() {
		return nil
	}
	byNode := make([][]api.EventMessage, len(peers))
	g, ctx := errgroup.WithContext(ctx)
	for i, p := range peers {
		g.Go(func() error {
			limited, cancel := context.WithTimeout(ctx, AnswerTimeout)
			defer cancel()
			err := r.read(limited, p, r.opt.Since, until, func(e api.EventMessage) error {
				byNode[i] = append(byNode[i], e)
				return nil
			})
			if ctx.Err() == nil && r.cluster.PeerLost(p, err) {
				return nil
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	all := slices.Concat(byNode...)
	slices.SortStableFunc(all, func(a, b api.EventMessage) int { return cmp.Compare(a.TimeNano, b.TimeNano) })
	for _, e := range all {
		if err := r.deliver(e); err != nil {
			return err
		}
	}
	return nil
}

// live follows all nodes. It adds nodes that join for as long as the stream of the
// daemon's own node lasts.
func (r *eventReader) live(ctx context.Context, peers []api.Peer, since time.Time) error {
	g, ctx := errgroup.WithContext(ctx)
	discovery, stop := context.WithCancel(ctx)
	defer stop()
	cursors := map[string]*eventCursor{} // by node ID
	start := func(p api.Peer, since time.Time) {
		cur := cmp.Or(cursors[p.ID], &eventCursor{since: since})
		cursors[p.ID] = cur
		if !cur.held.CompareAndSwap(false, true) {
			return
		}
		g.Go(func() error {
			if p.Self {
				defer stop()
			}
			return r.follow(ctx, p, cur)
		})
	}
	for _, p := range peers {
		start(p, since)
	}
	since = cmp.Or(since, wallclock.Now())
	for sleep(discovery, discoveryInterval) {
		peers, _ := r.cluster.daemon.Peers(discovery) // after an error the next round asks again
		for _, p := range peers {
			if !p.Self {
				r.several.Store(true)
				start(p, since)
			}
		}
	}
	return g.Wait()
}

// eventCursor is the read position in the events of one node.
type eventCursor struct {
	held  atomic.Bool // a goroutine follows the node, or has read it to the end
	since time.Time   // owned by that goroutine
}

// expired reports whether Until has passed.
func (r *eventReader) expired() bool {
	return !r.opt.Until.IsZero() && !wallclock.Now().Before(r.opt.Until)
}

// follow delivers the events of one node and resumes after its outages.
func (r *eventReader) follow(ctx context.Context, p api.Peer, cur *eventCursor) error {
	for {
		opened := wallclock.Now()
		err := r.read(ctx, p, cur.since, r.opt.Until, func(e api.EventMessage) error {
			cur.since = time.Unix(0, e.TimeNano+1)
			r.cluster.recovered(p.ID)
			return r.deliver(e)
		})
		expired := r.expired()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case !p.Self && client.IsNotFound(err):
			// The node was removed, or the daemon does not know it yet.
			// Discovery resumes here if the node is listed again.
			cur.since = cmp.Or(cur.since, opened)
			cur.held.Store(false)
			return nil
		case err == nil && r.opt.CatchUp && opened.Before(r.opt.Until) && !cur.since.After(r.opt.Until):
			if expired {
				continue
			}
		case err == nil && r.opt.Until.IsZero() && r.several.Load(): // the node shuts down, or has dropped a slow reader
		case !r.cluster.PeerLost(p, err):
			return err
		}
		if expired || !sleep(ctx, retryInterval) {
			return ctx.Err()
		}
	}
}

// read makes one request for the events of a node.
func (r *eventReader) read(ctx context.Context, p api.Peer, since, until time.Time, each func(api.EventMessage) error) error {
	node := p.ID
	if p.Self {
		node = ""
	}
	return r.cluster.daemon.EventsOf(ctx, node, since, until, r.filters, func(e api.EventMessage) error {
		if r.several.Load() {
			if e.Actor.Attributes == nil {
				e.Actor.Attributes = map[string]string{}
			}
			e.Actor.Attributes["node"] = p.Hostname
		}
		return each(e)
	})
}

func (r *eventReader) deliver(e api.EventMessage) error {
	if !selected(r.opt.Services, e.Actor.Attributes[LabelService]) {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.each(e)
}
