package node

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/runtime/shim/lease"
	"github.com/dhow-project/dhow/stack"
)

// fence lets the agent run tasks of exclusive services only while this node holds
// its lease. If no manager answers for most of a lease, the fence stops those tasks
// before another node may start them, whatever the managers believe about this node.
// They resume when a manager renews the lease.
//
// The fence writes the lease's expiry to a file before it first lets such a task
// run, and again on every renewal. If the daemon dies or stalls, the shims read the
// file and stop the containers.
type fence struct {
	cfg fenceConfig

	mu           sync.Mutex
	hasExclusive bool          // guarded by mu: there are exclusive tasks here
	held         bool          // guarded by mu: the lease was held at some time since they arrived
	pendingUntil time.Time     // guarded by mu: deadline for getting the first lease
	inherited    int64         // guarded by mu: expiry that the previous daemon wrote
	written      int64         // guarded by mu: expiry in the file; 0 if unknown
	state        leaseState    // guarded by mu: as last computed
	changed      chan struct{} // guarded by mu: closed and replaced when state changes

	wake chan struct{} // capacity 1: wakes run
}

// fenceConfig configures a fence.
type fenceConfig struct {
	client interface {
		Assignments(node string) []stack.Assignment
		Changed() <-chan struct{}
		Report(ctx context.Context, reports []stack.TaskReport) error
		Lease() (from, until time.Time)
	}
	file  string      // "": write no file
	alone func() bool // a solo node's lease never expires; may turn false at any time
	clock *clock      // nil: bootClock
	log   *slog.Logger
}

// leaseState says whether exclusive tasks may run.
type leaseState int

const (
	leasePending leaseState = iota // no lease yet: nothing starts, and shims guard what already runs
	leaseHeld
	leaseExpired
)

const (
	// fenceMargin is how long before the lease expires exclusive tasks are stopped. They
	// must be gone by the expiry.
	fenceMargin = 1500 * time.Millisecond
	// fenceGrace is the time between the stop signal and the kill. The kill comes before
	// the shim's own (lease.Margin).
	fenceGrace = 800 * time.Millisecond
	// leaseWriteInterval is how often the lease file is updated.
	leaseWriteInterval = time.Second
)

// firstLease is the shortest lease that a node's first session grants.
var firstLease = dispatch.DefaultTerms(1).Lease

func newFence(cfg fenceConfig) *fence {
	if cfg.clock == nil {
		cfg.clock = bootClock
	}
	f := &fence{cfg: cfg, changed: make(chan struct{}), wake: make(chan struct{}, 1)}
	f.pendingUntil = cfg.clock.mono().Add(firstLease)
	if cfg.file == "" {
		return f
	}
	if end, err := lease.Read(cfg.file); err == nil {
		f.inherited = end
	}
	if f.inherited == lease.Never && !cfg.alone() { // solo until now: the managers assume an ordinary lease
		f.inherited = cfg.clock.boot() + int64(firstLease)
		f.store(f.inherited)
	}
	return f
}

// Assignments returns the node's tasks, filtered by the lease. It reads the lease
// before the final list, because a lease does not cover older assignments.
func (f *fence) Assignments(node string) []stack.Assignment {
	list := f.cfg.client.Assignments(node)
	for {
		hasExclusive := slices.ContainsFunc(list, exclusive)
		now := f.refresh(hasExclusive)
		if list = f.cfg.client.Assignments(node); slices.ContainsFunc(list, exclusive) == hasExclusive {
			return now.filter(list)
		}
	}
}

func exclusive(a stack.Assignment) bool { return a.Service != nil && a.Service.Exclusive }

// filter lowers the desired state of exclusive tasks unless the lease is held.
func (s leaseState) filter(list []stack.Assignment) []stack.Assignment {
	if s == leaseHeld {
		return list
	}
	list = slices.Clone(list)
	for i := range list {
		t := &list[i].Task
		switch {
		case !exclusive(list[i]):
		case s == leaseExpired:
			grace := fenceGrace
			t.Desired, t.Grace = stack.DesiredRemove, &grace
		case t.Desired == stack.DesiredRun:
			t.Desired = stack.DesiredCreate
		}
	}
	return list
}

// refresh records whether there are exclusive tasks and recomputes the lease state.
func (f *fence) refresh(hasExclusive bool) leaseState {
	f.mu.Lock()
	defer f.mu.Unlock()
	if hasExclusive != f.hasExclusive {
		f.hasExclusive, f.held, f.pendingUntil = hasExclusive, false, f.cfg.clock.mono().Add(firstLease)
		select {
		case f.wake <- struct{}{}:
		default:
		}
	}
	return f.refreshLocked()
}

// refreshLocked recomputes the lease state. A lease counts only once it is in the file.
func (f *fence) refreshLocked() leaseState {
	end, now := f.endLocked(), leaseExpired
	switch left := time.Duration(end - f.cfg.clock.boot()); {
	case left > fenceMargin && f.writeLocked(end):
		now, f.held = leaseHeld, true
	case !f.held && f.cfg.clock.mono().Before(f.pendingUntil):
		now = leasePending
	}
	if now != f.state {
		f.state = now
		close(f.changed)
		f.changed = make(chan struct{})
	}
	return now
}

// endLocked returns the lease's expiry in ns since boot.
func (f *fence) endLocked() int64 {
	if f.cfg.alone() {
		return lease.Never
	}
	from, until := f.cfg.client.Lease()
	if until.IsZero() {
		return f.inherited
	}
	return f.cfg.clock.at(from, until)
}

// writeLocked stores end in the lease file and reports success. It skips the write
// while there are no exclusive tasks.
func (f *fence) writeLocked(end int64) bool {
	if f.cfg.file == "" || f.written == end || !f.hasExclusive {
		return true
	}
	return f.store(end)
}

func (f *fence) store(end int64) bool {
	if err := lease.Write(f.cfg.file, end); err != nil {
		f.written = 0
		f.cfg.log.Error("the lease is not written: what is exclusive ends", "file", f.cfg.file, "error", err)
		return false
	}
	f.written = end
	return true
}

// Changed returns a channel that is closed when Assignments may have changed.
func (f *fence) Changed() <-chan struct{} {
	assigned := f.cfg.client.Changed()
	f.mu.Lock()
	lease := f.changed
	f.mu.Unlock()
	out := make(chan struct{})
	go func() {
		defer close(out)
		select {
		case <-assigned:
		case <-lease:
		}
	}()
	return out
}

func (f *fence) Report(ctx context.Context, reports []stack.TaskReport) error {
	return f.cfg.client.Report(ctx, reports)
}

// run follows the lease while there are exclusive tasks.
func (f *fence) run(ctx context.Context) error {
	for {
		f.mu.Lock()
		var next <-chan time.Time
		if f.hasExclusive {
			pause := fenceMargin / 6 // poll: the lease may be renewed at any time
			if f.refreshLocked() == leaseHeld {
				pause = min(leaseWriteInterval, time.Duration(f.endLocked()-f.cfg.clock.boot())-fenceMargin)
			}
			next = time.After(max(pause, 10*time.Millisecond))
		}
		f.mu.Unlock()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.wake:
		case <-next:
		}
	}
}
