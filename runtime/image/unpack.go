package image

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	goruntime "runtime"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/diff"
	"github.com/containerd/containerd/v2/core/diff/apply"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/core/unpack"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/moby/sys/userns"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/semaphore"

	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/runtime"
)

// layersAtOnce of one image are fetched: enough to fill a line, too few for a
// registry to object to.
const layersAtOnce = 6

// unpacker makes an unpacker of layers that reports to p. Layers of one image are
// extracted side by side, each without seeing those below it, and recorded one
// after the other: what only those below can tell is added then, and each is on
// the disk before the database says that it is there.
func (s *Store) unpacker(ctx context.Context, p *progress) (*unpack.Unpacker, error) {
	extracting := func(_ context.Context, d ocispec.Descriptor, c *diff.ApplyConfig) error {
		c.Progress = func(n int64) { p.extracting(d, n) }
		return nil
	}
	platform := unpack.Platform{
		Platform:       platforms.All,
		SnapshotterKey: snapshotterName,
		Snapshotter:    &unpacking{Snapshotter: s.snaps, built: s.built, extractor: s.extractor, progress: p, dirs: map[string]string{}},
		Applier:        s.extractor,
		ApplyOpts:      []diff.ApplyOpt{extracting},
	}
	opts := []unpack.UnpackerOpt{
		unpack.WithDuplicationSuppressor(s.locks),
		unpack.WithLimiter(semaphore.NewWeighted(layersAtOnce)),
		unpack.WithFetchAllContent(),
	}
	if userns.RunningInUserNS() { // whiteouts cannot be made there but through a mount of all layers
		platform.Applier, platform.ApplyOpts = apply.NewFileSystemApplier(s.content), append(platform.ApplyOpts, diff.WithSyncFs(true))
	} else {
		platform.SnapshotterCapabilities = []string{snapshots.RebaseCap}
		opts = append(opts, unpack.WithUnpackLimiter(semaphore.NewWeighted(int64(min(goruntime.NumCPU(), layersAtOnce)))))
	}
	return unpack.NewUnpacker(ctx, s.content, append(opts, unpack.WithUnpackPlatform(platform))...)
}

// unpacking is the snapshots that one unpacker makes. It completes each layer
// before it is recorded, and reports it.
type unpacking struct {
	snapshots.Snapshotter
	built     *adopting
	extractor *extractor
	progress  *progress

	mu   sync.Mutex
	dirs map[string]string // of layers that are being extracted, by key; guarded by mu
}

// Prepare fits snapshots.Snapshotter.
func (u *unpacking) Prepare(ctx context.Context, key, parent string, opts ...snapshots.Opt) ([]mount.Mount, error) {
	if err := u.built.adopt(ctx, u.Snapshotter, key, opts); !errdefs.IsNotFound(err) {
		return nil, err
	}
	mounts, err := u.Snapshotter.Prepare(ctx, key, parent, opts...)
	if err != nil {
		return nil, err
	}
	if dir, _, err := layerPlace(mounts); err == nil {
		u.mu.Lock()
		u.dirs[key] = dir
		u.mu.Unlock()
	}
	return mounts, nil
}

// Commit fits snapshots.Snapshotter.
func (u *unpacking) Commit(ctx context.Context, name, key string, opts ...snapshots.Opt) error {
	err := u.extractor.settle(u.take(key), func() ([]string, error) { return u.below(ctx, key, opts) })
	if err != nil {
		return err
	}
	err = u.Snapshotter.Commit(ctx, name, key, opts...)
	if err == nil || errdefs.IsAlreadyExists(err) {
		u.progress.unpacked(digest.Digest(name))
	}
	return err
}

// Remove fits snapshots.Snapshotter.
func (u *unpacking) Remove(ctx context.Context, key string) error {
	u.extractor.forget(u.take(key))
	return u.Snapshotter.Remove(ctx, key)
}

func (u *unpacking) take(key string) string {
	u.mu.Lock()
	defer u.mu.Unlock()
	dir := u.dirs[key]
	delete(u.dirs, key)
	return dir
}

// below are the directories below a layer that is to be recorded with opts, the
// topmost first.
func (u *unpacking) below(ctx context.Context, key string, opts []snapshots.Opt) ([]string, error) {
	var i snapshots.Info
	for _, o := range opts {
		if err := o(&i); err != nil {
			return nil, err
		}
	}
	if i.Parent == "" {
		return nil, nil
	}
	view := "below " + key
	mounts, err := u.View(ctx, view, i.Parent)
	if err != nil {
		return nil, err
	}
	dirs, err := lowerDirs(mounts)
	return dirs, errors.Join(err, u.Snapshotter.Remove(ctx, view))
}

// unpackManifest unpacks an image whose blobs are all here.
func (s *Store) unpackManifest(ctx context.Context, d ocispec.Descriptor, p *progress) error {
	u, err := s.unpacker(ctx, p)
	if err != nil {
		return err
	}
	here := images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if ok, err := content.Exists(ctx, s.content, d); err != nil {
			return nil, err
		} else if !ok {
			return nil, missingBlob(d)
		}
		return images.Children(ctx, s.content, d)
	})
	labelled := images.SetChildrenMappedLabels(s.content, here, images.ChildGCLabels)
	watched := p.announce(s, labelled, nil)
	dispatched := images.Dispatch(ctx, u.Unpack(watched), nil, d)
	_, unpacked := u.Wait()
	return firstCause(dispatched, unpacked)
}

func missingBlob(d ocispec.Descriptor) error {
	return fmt.Errorf("%s %s is missing or altered: %w", mediaType(d), d.Digest, runtime.ErrInvalid)
}

// firstCause prefers the error that is not a mere consequence of the other.
func firstCause(errs ...error) error {
	var canceled error
	for _, err := range errs {
		if err != nil && !errors.Is(err, context.Canceled) {
			return err
		}
		canceled = errors.Join(canceled, err)
	}
	return canceled
}

// ensureUnpacked unpacks the image with this ID when its chain is not there.
func (s *Store) ensureUnpacked(ctx context.Context, imageID, chain digest.Digest) error {
	if chain == "" {
		return nil
	}
	key := "unpack " + chain.String()
	if err := s.locks.Lock(ctx, key); err != nil {
		return err
	}
	defer s.locks.Unlock(key)
	_, err := s.snaps.Stat(ctx, chain.String())
	if err == nil || !errdefs.IsNotFound(err) {
		return err
	}
	f, err := s.findID(ctx, imageID.String(), imageID.Encoded(), nil)
	if err != nil {
		return err
	}
	ctx, l, err := s.lease(ctx, "unpack", chain)
	if err != nil {
		return err
	}
	defer l.end(ctx)
	defer s.cache.forget()
	s.log.Info("unpack image", "image", imageID)
	if err := durable.SyncFS(filepath.Join(s.cfg.DataDir, "snapshots")); err != nil { // a build does not wait for the disk; who takes its directories over does
		return err
	}
	if err := s.unpackManifest(ctx, f.image.manifest, newProgress(nil, "")); err != nil {
		return fmt.Errorf("unpack image %s: %w", short(imageID), s.explainDisk(err))
	}
	return nil
}
