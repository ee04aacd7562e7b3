package image

import (
	"context"
	"sync"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/core/metadata/boltutil"
	"github.com/containerd/errdefs"
	bolt "go.etcd.io/bbolt"
)

// batchedLeases commits concurrent lease changes in one transaction. A builder makes
// about two hundred changes while it exports an image's layers, and each would
// otherwise wait for the fsyncs of all earlier ones.
type batchedLeases struct {
	leases.Manager
	db      *metadata.DB
	mu      sync.Mutex
	waiting []*leaseChange
	storing bool
}

type leaseChange struct {
	ctx  context.Context //nolint:containedctx // it is the caller's, who waits
	run  func(context.Context) error
	err  error
	done chan struct{}
}

func (l *batchedLeases) Create(ctx context.Context, opts ...leases.Opt) (made leases.Lease, err error) {
	err = l.change(ctx, func(ctx context.Context) error {
		made, err = l.Manager.Create(ctx, opts...)
		return err
	})
	return made, err
}

func (l *batchedLeases) Delete(ctx context.Context, lease leases.Lease, opts ...leases.DeleteOpt) error {
	return l.change(ctx, func(ctx context.Context) error { return l.Manager.Delete(ctx, lease, opts...) })
}

func (l *batchedLeases) AddResource(ctx context.Context, lease leases.Lease, r leases.Resource) error {
	return l.change(ctx, func(ctx context.Context) error { return l.Manager.AddResource(ctx, lease, r) })
}

func (l *batchedLeases) DeleteResource(ctx context.Context, lease leases.Lease, r leases.Resource) error {
	return l.change(ctx, func(ctx context.Context) error { return l.Manager.DeleteResource(ctx, lease, r) })
}

func (l *batchedLeases) change(ctx context.Context, run func(context.Context) error) error {
	c := &leaseChange{ctx: ctx, run: run, done: make(chan struct{})}
	l.mu.Lock()
	l.waiting = append(l.waiting, c)
	if !l.storing {
		l.storing = true
		go l.store()
	}
	l.mu.Unlock()
	<-c.done
	return c.err
}

// store commits batches until the queue is empty.
func (l *batchedLeases) store() {
	for {
		l.mu.Lock()
		group := l.waiting
		l.waiting = nil
		l.storing = len(group) > 0
		l.mu.Unlock()
		if len(group) == 0 {
			return
		}
		l.commit(group)
		for _, c := range group {
			close(c.done)
		}
	}
}

func (l *batchedLeases) commit(group []*leaseChange) {
	err := l.db.Update(func(tx *bolt.Tx) error {
		for _, c := range group {
			c.err = c.run(boltutil.WithTransaction(c.ctx, tx))
			if c.err != nil && !errdefs.IsNotFound(c.err) && !errdefs.IsAlreadyExists(c.err) {
				return c.err // unlike these two, it may have written a part
			}
		}
		return nil
	})
	switch {
	case err == nil:
	case len(group) == 1:
		group[0].err = err
	default:
		for i := range group {
			l.commit(group[i : i+1])
		}
	}
}
