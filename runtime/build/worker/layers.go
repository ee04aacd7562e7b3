package worker

import (
	"context"
	"sync"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
	"github.com/moby/buildkit/snapshot"
	"github.com/moby/buildkit/util/bklog"

	"github.com/dhow-project/dhow/runtime/image/lend"
)

// sharedName maps BuildKit's name for an unpacked layer to the daemon's, the chain
// ID. BuildKit uses separate names because old daemons stored unverified layers.
// Here both sides verify a layer's digest before committing it, so they can share
// one copy.
func sharedName(name string) string {
	if chain, ok := snapshot.ParseLayerSnapshotID(name); ok {
		return chain.String()
	}
	return name
}

// layers exposes the daemon's snapshots under their shared names.
type layers struct{ snapshots.Snapshotter }

func (l layers) Stat(ctx context.Context, key string) (snapshots.Info, error) {
	return l.Snapshotter.Stat(ctx, sharedName(key))
}

func (l layers) Update(ctx context.Context, info snapshots.Info, paths ...string) (snapshots.Info, error) {
	info.Name = sharedName(info.Name)
	return l.Snapshotter.Update(ctx, info, paths...)
}

func (l layers) Usage(ctx context.Context, key string) (snapshots.Usage, error) {
	return l.Snapshotter.Usage(ctx, sharedName(key))
}

func (l layers) Mounts(ctx context.Context, key string) ([]mount.Mount, error) {
	return l.Snapshotter.Mounts(ctx, sharedName(key))
}

func (l layers) Prepare(ctx context.Context, key, parent string, opts ...snapshots.Opt) ([]mount.Mount, error) {
	return l.Snapshotter.Prepare(ctx, sharedName(key), sharedName(parent), opts...)
}

func (l layers) View(ctx context.Context, key, parent string, opts ...snapshots.Opt) ([]mount.Mount, error) {
	return l.Snapshotter.View(ctx, sharedName(key), sharedName(parent), opts...)
}

func (l layers) Commit(ctx context.Context, name, key string, opts ...snapshots.Opt) error {
	return l.Snapshotter.Commit(ctx, sharedName(name), sharedName(key), opts...)
}

func (l layers) Remove(ctx context.Context, key string) error {
	return l.Snapshotter.Remove(ctx, sharedName(key))
}

// layerLeases holds layers by their shared names.
type layerLeases struct {
	leases.Manager
	ending *sync.WaitGroup // asynchronous deletions
}

// Delete is asynchronous unless the caller asks otherwise. A late deletion only
// holds content a little longer, and the next start deletes leftover leases.
func (l layerLeases) Delete(ctx context.Context, lease leases.Lease, opts ...leases.DeleteOpt) error {
	if len(opts) > 0 {
		l.ending.Wait()
		return l.Manager.Delete(ctx, lease, opts...)
	}
	l.ending.Go(func() {
		if err := l.Manager.Delete(context.WithoutCancel(ctx), lease); err != nil && !errdefs.IsNotFound(err) {
			bklog.G(ctx).WithError(err).Warnf("end lease %s", lease.ID)
		}
	})
	return nil
}

func commonResource(r leases.Resource) leases.Resource {
	if r.Type == "snapshots/"+lend.Snapshotter {
		r.ID = sharedName(r.ID)
	}
	return r
}

func (l layerLeases) AddResource(ctx context.Context, lease leases.Lease, r leases.Resource) error {
	return l.Manager.AddResource(ctx, lease, commonResource(r))
}

func (l layerLeases) DeleteResource(ctx context.Context, lease leases.Lease, r leases.Resource) error {
	return l.Manager.DeleteResource(ctx, lease, commonResource(r))
}
