package develop

import (
	"context"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// Tree tells which files change.
type Tree interface {
	Known() []string // that there are
	Next(ctx context.Context) ([]string, error)
}

// Daemon does what orders say.
type Daemon interface {
	Copy(ctx context.Context, container string, archive io.Reader) error                 // for its root
	Read(ctx context.Context, container, path string) (archive io.ReadCloser, err error) // of one file
	Restart(ctx context.Context, container string) error
	Restarted(ctx context.Context, service string) error // all its containers were: others may have to follow
	Exec(ctx context.Context, container string, h *stack.Hook) error
	Rebuild(ctx context.Context, services []string) error // images, and containers of them
	Gone(err error) bool                                  // the container, or a file in it, is not there
}

// Container is one of a service's.
type Container struct {
	ID, Service string
	Running     bool
	Stopped     bool // by a person: it gets files, and is not started
}

// Session brings what changes to the containers of services.
type Session struct {
	Rules      Rules
	Tree       Tree
	Daemon     Daemon
	Containers <-chan []Container // all that there are: at the start, and whenever that changes
	Say        func(service, text string)
	Name       func(path string) string // as people know it

	there    []string        // when the session began
	changed  map[string]bool // since then
	posts    map[string]*queue
	done     chan delivery
	waiting  map[string]bool // services to rebuild
	building bool
	built    chan result
	tasks    sync.WaitGroup
}

// queue holds the pending changes of one container.
type queue struct {
	Container
	busy    bool // something is on its way
	new     bool // it may have what it is to get
	next    Order
	reports []*report
	failed  int // deliveries, one after the other
}

// delivery is what became of an order.
type delivery struct {
	id      string
	reports []*report
	left    Order // of it, after an error
	err     error
}

type result struct {
	services []string
	err      error
}

// Run goes on until ctx ends, which is no error, or files cannot be watched any more.
func (s *Session) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer s.tasks.Wait()
	defer cancel()
	s.there, s.changed = s.Tree.Known(), map[string]bool{}
	s.posts, s.done = map[string]*queue{}, make(chan delivery)
	s.waiting, s.built = map[string]bool{}, make(chan result)
	changes, failed := make(chan []string), make(chan error, 1)
	s.tasks.Go(func() {
		for {
			paths, err := s.Tree.Next(ctx)
			if err != nil {
				failed <- err
				return
			}
			offer(ctx, changes, paths)
		}
	})
	var saved <-chan []string // nil until the containers are known, or a change would find none
	for {
		select {
		case paths := <-saved:
			s.change(ctx, paths)
		case list := <-s.Containers:
			s.updateContainers(ctx, list)
			saved = changes
		case d := <-s.done:
			s.delivered(ctx, d)
		case r := <-s.built:
			s.rebuilt(ctx, r)
		case err := <-failed:
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
	}
}

// offer sends v unless ctx ends before.
func offer[T any](ctx context.Context, to chan<- T, v T) {
	select {
	case to <- v:
	case <-ctx.Done():
	}
}

func (s *Session) change(ctx context.Context, paths []string) {
	for _, p := range paths {
		s.changed[p] = true
	}
	orders := s.Rules.Decide(paths)
	for _, service := range slices.Sorted(maps.Keys(orders)) {
		o := orders[service]
		if o.Rebuild {
			s.waiting[service], o.Rebuild = true, false
		}
		if o.empty() {
			continue
		}
		r := &report{service: service, order: o, begun: time.Now()}
		for _, q := range s.posts {
			if q.Service == service {
				r.left++
				q.next, q.reports = q.next.merge(o), append(q.reports, r)
				s.send(ctx, q)
			}
		}
		if r.left == 0 {
			s.Say(service, s.names(o.Files)+" changed; there is no container, the next one gets it")
		}
	}
	s.build(ctx)
}

// updateContainers records the current containers. A new one gets the changes that
// its image lacks.
func (s *Session) updateContainers(ctx context.Context, list []Container) {
	now := map[string]bool{}
	for _, c := range list {
		now[c.ID] = true
		q := s.posts[c.ID]
		if q != nil {
			q.Container = c
			continue
		}
		q = &queue{Container: c, new: true, next: s.Rules.Missing(c.Service, slices.Sorted(maps.Keys(s.changed)), s.there)}
		if !c.Running { // it has the files before it starts
			q.next.Restart, q.next.Exec = false, nil
		}
		s.posts[c.ID] = q
		s.send(ctx, q)
	}
	for id, q := range s.posts {
		if !now[id] {
			s.drop(ctx, q)
		}
	}
}

// drop forgets a container that is gone. Nobody waits for it any more.
func (s *Session) drop(ctx context.Context, q *queue) {
	delete(s.posts, q.ID)
	s.acknowledge(ctx, q.reports, false)
}

// send starts a container's next delivery, unless one is in flight.
func (s *Session) send(ctx context.Context, q *queue) {
	if q.busy || q.next.empty() {
		return
	}
	d, c, rest := delivery{id: q.ID, left: q.next, reports: q.reports}, q.Container, retryDelay<<min(q.failed, 3)
	fresh := q.new
	q.busy, q.new, q.next, q.reports = true, false, Order{}, nil
	s.tasks.Go(func() {
		if fresh {
			d.left = s.lacks(ctx, c, d.left)
		}
		d.left, d.err = s.deliver(ctx, c, d.left)
		if d.err != nil {
			if s.Daemon.Gone(d.err) { // mostly it is about to leave the list, for which its reports wait
				rest /= 10
			}
			select { // it is offered again, and not at once
			case <-time.After(rest):
			case <-ctx.Done():
			}
		}
		offer(ctx, s.done, d)
	})
}

// retryDelay is the first delay after a failed delivery. It doubles up to three times.
const retryDelay = time.Second

func (s *Session) delivered(ctx context.Context, d delivery) {
	q := s.posts[d.id]
	if d.err == nil || q == nil {
		s.acknowledge(ctx, d.reports, d.err == nil)
	}
	if q == nil {
		return
	}
	q.busy = false
	if d.err != nil {
		q.failed++
		if q.failed == 1 && !s.Daemon.Gone(d.err) {
			s.Say(q.Service, d.err.Error()+"; trying again")
		}
		q.next, q.reports = d.left.merge(q.next), append(d.reports, q.reports...)
	} else {
		q.failed = 0
	}
	s.send(ctx, q)
}

// deliver does in a container what an order says, and returns what is left of it.
func (s *Session) deliver(ctx context.Context, c Container, o Order) (Order, error) {
	if len(o.Files) > 0 {
		if err := s.copy(ctx, c, o.Files); err != nil {
			return o, err
		}
		o.Files = nil
	}
	if o.Restart && !c.Stopped {
		if err := s.Daemon.Restart(ctx, c.ID); err != nil {
			return o, err
		}
	}
	o.Restart = false
	for _, h := range o.Exec {
		if !c.Running {
			break
		}
		if err := s.Daemon.Exec(ctx, c.ID, h); err != nil && ctx.Err() == nil {
			s.Say(c.Service, "exec "+h.Command[0]+": "+err.Error()) // not again: it may have done a part of its work
		}
	}
	return Order{}, nil
}

func (s *Session) copy(ctx context.Context, c Container, files []File) error {
	r, w := io.Pipe()
	packed := make(chan struct{})
	go func() {
		defer close(packed)
		w.CloseWithError(Pack(w, files, func(err error) { s.Say(c.Service, "left out: "+err.Error()) }))
	}()
	err := s.Daemon.Copy(ctx, c.ID, r)
	r.CloseWithError(io.ErrClosedPipe) // ends Pack when not all was read
	<-packed
	return err
}
