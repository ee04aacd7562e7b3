package datapath

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

const (
	reapDelay    = 20 * time.Millisecond // containers stop in bursts, and one pass serves them all
	maxReapRetry = time.Minute
	// Until its old flow is forgotten, a client of a new UDP port reaches the proxy. An
	// answer that is still on its way then recreates the flow, so ports get a second pass.
	recheckDelay = time.Second
)

// Containers is what a Reaper needs to know about the present.
type Containers interface {
	// VisitAddrs visits the addresses of local sandboxes and of remote endpoints that are up.
	VisitAddrs(visit func(netip.Addr))
	// Sandboxes returns the IDs of the sandboxes in a network, or in AnyNetwork.
	Sandboxes(network string) []string
}

// Reaper ends connections to containers that are gone, so that clients do not
// stick to a dead backend. It works in the background, because a pass over the
// kernel's connection table takes longer than a change of the rules.
type Reaper struct {
	links      Links
	containers Containers
	now, soon  chan struct{} // wake Run at once, or after reapDelay

	mu      sync.Mutex
	queue   stale              // guarded by mu
	recheck []desired.Frontend // guarded by mu: ports that wait for their second pass
}

// NewReaper returns a Reaper with an empty queue.
func NewReaper(links Links, containers Containers) *Reaper {
	return &Reaper{links: links, containers: containers, now: make(chan struct{}, 1), soon: make(chan struct{}, 1)}
}

// Gone queues the connections to a local endpoint that was removed.
func (r *Reaper) Gone(network string, addrs []netip.Addr) {
	var s stale
	for _, a := range addrs {
		set(&s.gone, a, departure{network: network})
	}
	r.add(s, false)
}

// Draining queues the UDP flows to a local endpoint that is no longer ready.
func (r *Reaper) Draining(addrs []netip.Addr) {
	var s stale
	for _, a := range addrs {
		set(&s.draining, a, true)
	}
	r.add(s, false)
}

func (r *Reaper) add(s stale, urgent bool) {
	if s.empty() {
		return
	}
	r.mu.Lock()
	r.queue.merge(s)
	r.recheck = append(r.recheck, s.ports...)
	r.mu.Unlock()
	wake := r.soon
	if urgent {
		wake = r.now
	}
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Run reaps until ctx ends, and reports the result of each pass.
func (r *Reaper) Run(ctx context.Context, report func(error)) error {
	var backoff time.Duration
	var retry, recheck <-chan time.Time
	var rechecked []desired.Frontend
	for {
		if recheck == nil {
			if rechecked = r.takeRecheck(); len(rechecked) > 0 {
				recheck = time.After(recheckDelay)
			}
		}
		select {
		case <-ctx.Done():
		case <-retry:
		case <-recheck:
			r.mu.Lock()
			r.queue.merge(stale{ports: rechecked})
			r.mu.Unlock()
			recheck = nil
		case <-r.now:
		case <-r.soon:
			select {
			case <-ctx.Done():
			case <-time.After(reapDelay):
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		err := r.Reap(ctx)
		report(err)
		if err == nil {
			backoff, retry = 0, nil
			continue
		}
		backoff = min(max(2*backoff, time.Second), maxReapRetry)
		retry = time.After(backoff)
	}
}

func (r *Reaper) takeRecheck() []desired.Frontend {
	r.mu.Lock()
	defer r.mu.Unlock()
	ports := r.recheck
	r.recheck = nil
	return ports
}

// Reap makes one pass. If it fails, the connections stay in the queue.
func (r *Reaper) Reap(ctx context.Context) error {
	r.mu.Lock()
	s := r.queue
	r.queue = stale{}
	r.mu.Unlock()
	r.spareLive(ctx, s.gone)
	if s.empty() {
		return nil
	}
	flows := Flows{Addrs: slices.Collect(maps.Keys(s.gone)), UDP: slices.Collect(maps.Keys(s.draining)), Ports: s.ports}
	var err error
	if clients := r.clients(s.gone); len(clients) > 0 {
		err = r.links.Reset(ctx, clients, flows.Addrs) // first, because it reads the translations that Forget deletes
	}
	if err = errors.Join(err, r.links.Forget(ctx, flows)); err != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		s.merge(r.queue)
		r.queue = s
	}
	return err
}

// spareLive removes the addresses that are in use again. It also removes those
// on a down node whose machine still answers, because containers outlive their daemon.
func (r *Reaper) spareLive(ctx context.Context, gone map[netip.Addr]departure) {
	if len(gone) == 0 {
		return
	}
	answers := map[netip.AddrPort]*bool{}
	var probes sync.WaitGroup
	for _, d := range gone {
		if d.downNode.IsValid() && answers[d.downNode] == nil {
			answer := new(bool)
			answers[d.downNode] = answer
			probes.Go(func() { *answer = r.links.Answers(ctx, d.downNode) })
		}
	}
	probes.Wait()
	maps.DeleteFunc(gone, func(_ netip.Addr, d departure) bool { return d.downNode.IsValid() && *answers[d.downNode] })
	r.containers.VisitAddrs(func(a netip.Addr) { delete(gone, a) })
}

// clients returns the sandboxes that may have connections to these addresses.
func (r *Reaper) clients(gone map[netip.Addr]departure) (ids []string) {
	seen := map[string]bool{}
	for _, d := range gone {
		if !seen[d.network] {
			seen[d.network] = true
			ids = append(ids, r.containers.Sandboxes(d.network)...)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
