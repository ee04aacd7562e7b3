package follow

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// follower keeps a log stream open for every container of a stack. The daemon
// ends a stream when its container exits, so the follower watches the stack for
// containers that are new or have started again.
type follower struct {
	cluster *Cluster
	opt     LogOptions
	started time.Time
	group   *errgroup.Group

	// The goroutine that watches the stack owns these.
	cursors map[string]*cursor // by container ID
	listed  string             // fingerprint of the status at the last complete container list
	alive   bool               // that list had a live container

	mu   sync.Mutex // serialises each and opt.OnContainer
	each func(Line) error
}

// errStopped ends the watch when UntilStopped is satisfied.
var errStopped = errors.New("nothing runs")

// followLogs delivers the past output of list in order, and then live output.
func (c *Cluster) followLogs(ctx context.Context, list []Container, opt LogOptions, each func(Line) error) error {
	now, req := wallclock.Now(), opt.request()
	next := slices.Repeat([]runtime.LogOptions{req}, len(list))
	if len(list) > 1 && opt.Until.IsZero() && req.Tail != 0 {
		var err error
		if next, err = c.mergeLogs(ctx, list, req, each); err != nil {
			return err
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	f := &follower{cluster: c, opt: opt, started: now, group: g, cursors: map[string]*cursor{}, each: each}
	for i, ct := range list {
		f.add(ctx, ct, next[i], time.Time{})
	}
	g.Go(func() error {
		err := c.daemon.WatchStack(ctx, opt.Stack, func(st api.StackStatus) error { return f.update(ctx, st) })
		if client.IsNotFound(err) || errors.Is(err, errStopped) {
			return nil
		}
		return err
	})
	return g.Wait()
}

// update handles one status of the stack.
func (f *follower) update(ctx context.Context, st api.StackStatus) error {
	if current := fingerprint(st, f.opt.Services); current != f.listed {
		list, absent, err := f.cluster.list(ctx, Selector{Stack: f.opt.Stack, Services: f.opt.Services, Stopped: true})
		if err != nil {
			return err
		}
		f.ensureStreams(ctx, list, st)
		f.prune(list, absent, st)
		f.listed = ""
		if len(absent) == 0 {
			f.listed = current
		}
	}
	if f.opt.UntilStopped && !f.alive && !slices.ContainsFunc(st.Tasks, active) {
		return errStopped
	}
	return nil
}

// ensureStreams opens a stream for each container that may have unread output.
func (f *follower) ensureStreams(ctx context.Context, list []Container, st api.StackStatus) {
	reported := map[string]time.Time{}
	for _, t := range st.Tasks {
		reported[t.Status.ContainerID] = t.Status.Time
	}
	f.alive = false
	for _, ct := range list {
		f.alive = f.alive || ct.Alive()
		cur := f.cursors[ct.ID]
		switch {
		case cur == nil:
			f.announce(&ct)
			f.add(ctx, ct, f.firstRequest(&ct), reported[ct.ID])
		case !ct.Alive() && reported[ct.ID].Equal(cur.reported): // after a new report it may have run and exited again
		case cur.acquire():
			cur.reported = reported[ct.ID]
			f.cluster.recovered(ct.Node.ID)
			f.group.Go(func() error { return f.stream(ctx, cur) })
		}
	}
}

// prune frees the cursors of removed containers. It keeps those on absent nodes,
// whose output would otherwise be repeated when the node returns.
func (f *follower) prune(list []Container, absent []api.Missing, st api.StackStatus) {
	exists := map[string]bool{}
	for i := range list {
		exists[list[i].ID] = true
	}
	for i := range st.Tasks {
		exists[st.Tasks[i].Status.ContainerID] = true
	}
	maps.DeleteFunc(f.cursors, func(id string, cur *cursor) bool {
		return !exists[id] && !slices.ContainsFunc(absent, func(m api.Missing) bool { return m.Node == cur.container.Node.ID })
	})
}

// firstRequest returns the options for a container that the first list lacked. A
// new container is read from its start. Tail and Since still apply to an older
// one, whose node did not answer at first.
func (f *follower) firstRequest(ct *Container) runtime.LogOptions {
	req := f.opt.request()
	if !time.Unix(ct.Created, 0).Before(f.started) {
		req.Tail, req.Since = -1, time.Time{}
	}
	return req
}

func (f *follower) add(ctx context.Context, ct Container, req runtime.LogOptions, reported time.Time) {
	cur := &cursor{container: ct, next: req, reported: reported}
	cur.acquire()
	f.cursors[ct.ID] = cur
	f.group.Go(func() error { return f.stream(ctx, cur) })
}

func (f *follower) announce(ct *Container) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.opt.OnContainer(ct)
}

func (f *follower) deliver(l Line) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.each(l)
}

// fingerprint changes when a container of the services appears, disappears or
// changes state. It saves asking every node for its containers at each status.
func fingerprint(st api.StackStatus, services []string) string {
	var b strings.Builder
	for i := range st.Tasks {
		if t := &st.Tasks[i]; selected(services, t.Service) {
			fmt.Fprintln(&b, t.ID, t.Status.ContainerID, t.Status.State, t.Status.Time.UnixNano(), st.Nodes[t.Node].Down)
		}
	}
	return b.String()
}

// active reports whether a task runs or will start by itself.
func active(t stack.Task) bool {
	return t.Desired == stack.DesiredRun && t.Status.State < stack.TaskCompleted
}
