package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/dhow-project/dhow/runtime"
)

// Shutdown ends all containers because the machine goes down: each as a Stop
// would, with its hooks, signal and grace period, and after those that need it.
// Nothing starts any more.
//
// It is not written down that they ended. So the next daemon finds what it finds
// after a power cut, containers that ran when the machine went down, and all that
// should run does again: nobody has stopped it, and it has not failed.
func (e *Engine) Shutdown(ctx context.Context) error {
	e.down.Store(true)
	all := e.all()
	patience, cancel := context.WithTimeout(ctx, killWait)
	runs, links := settledRuns(patience, all)
	cancel()
	ended := map[string]chan struct{}{}
	for id := range runs {
		ended[id] = make(chan struct{})
	}
	first := stopFirst(links)
	errs := make([]error, len(all))
	var work sync.WaitGroup
	for i, c := range all {
		r := runs[c.id]
		if r == nil {
			continue
		}
		work.Go(func() {
			defer close(ended[c.id])
			for _, id := range first[c.id] {
				<-ended[id]
			}
			if err := e.shutDown(ctx, c, r); err != nil {
				errs[i] = fmt.Errorf("stop container %s: %w", c.name(), err)
			}
		})
	}
	work.Wait()
	return errors.Join(errs...)
}

// settledRuns are the runs that there are once what is under way has come to its
// end, such as a start, or at the end of ctx: one that hangs in the kernel, at a
// network disk that does not answer, must not keep the machine from going down.
func settledRuns(ctx context.Context, all []*container) (map[string]*run, []links) {
	runs := map[string]*run{}
	found := make([]links, 0, len(all))
	for _, c := range all {
		late := c.op.lock(ctx)
		c.mu.Lock()
		c.cancelRetryLocked()
		if c.run != nil {
			runs[c.id] = c.run
			found = append(found, linksOf(c.rec))
		}
		c.mu.Unlock()
		if late == nil {
			c.op.unlock()
		}
	}
	return runs, found
}

func (e *Engine) shutDown(ctx context.Context, c *container, r *run) error {
	select {
	case <-r.done: // it had an end of its own
		return nil
	default:
	}
	grace := defaultGrace
	if own := c.spec().StopGrace; own != nil && *own >= 0 { // a machine does not wait for ever
		grace = *own
	}
	e.log.Info("container stops, the machine goes down", "container", c.name(), "grace", grace)
	return e.stopRun(ctx, c, r, "", &grace)
}

// wentDown lets go of what a run used whose end Shutdown wanted, or that ended
// beside it. op is held.
func (e *Engine) wentDown(ctx context.Context, c *container, r *run) {
	r.probe.Stop()
	_ = r.client.Close()
	c.mu.Lock()
	c.run = nil
	c.touchLocked()
	c.mu.Unlock()
	if err := e.cleanup(ctx, c); err != nil { // the disks want to be unmounted next
		e.log.Error("container not cleaned up", "container", c.name(), "error", err)
	}
	close(r.done)
}

// errDown is the error of a start while the machine goes down.
var errDown = fmt.Errorf("this machine shuts down: %w", runtime.ErrUnavailable)

// links are what a container is for others, and what it needs.
type links struct {
	id      string
	name    string
	service string   // with its stack; "": of none
	needs   []string // services, and IDs or names of containers whose namespaces it shares
}

// Compose's labels.
const (
	projectLabel   = "com.docker.compose.project"
	serviceLabel   = "com.docker.compose.service"
	dependsOnLabel = "com.docker.compose.depends_on"
)

func linksOf(rec record) links {
	s, l := rec.Spec, links{id: rec.ID, name: rec.Name}
	project := s.Labels[projectLabel] + "/"
	if name := s.Labels[serviceLabel]; name != "" {
		l.service = project + name
	}
	for need := range strings.SplitSeq(s.Labels[dependsOnLabel], ",") {
		if name, _, _ := strings.Cut(need, ":"); name != "" {
			l.needs = append(l.needs, project+name)
		}
	}
	for _, mode := range []string{s.NetworkMode, s.PIDMode, s.IPCMode} {
		if other, ok := strings.CutPrefix(mode, "container:"); ok {
			l.needs = append(l.needs, other)
		}
	}
	return l
}

// stopFirst tells for each container which ones have to end before it: those that
// need it. Where containers need each other, as those of two versions of a stack
// may, they do not wait for one another.
func stopFirst(all []links) map[string][]string {
	needs := func(a, b links) bool {
		return a.id != b.id && slices.ContainsFunc(a.needs, func(n string) bool { return n == b.id || n == b.name || b.service != "" && n == b.service })
	}
	out := map[string][]string{}
	left := slices.Clone(all)
	for len(left) > 0 {
		free := slices.DeleteFunc(slices.Clone(left), func(b links) bool {
			return slices.ContainsFunc(left, func(a links) bool { return needs(a, b) })
		})
		if len(free) == 0 {
			free = left
		}
		left = slices.DeleteFunc(left, func(l links) bool {
			return slices.ContainsFunc(free, func(f links) bool { return f.id == l.id })
		})
		for _, a := range free {
			for _, b := range left {
				if needs(a, b) {
					out[b.id] = append(out[b.id], a.id)
				}
			}
		}
	}
	return out
}
