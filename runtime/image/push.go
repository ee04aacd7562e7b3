package image

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/runtime"
)

// Push sends the image that ref names to the registry that the name begins
// with. What the registry has already is not sent; a push that was interrupted
// goes on with the layers that are missing there. Of an image for several
// platforms it sends those that are here. The error wraps ErrForbidden for
// refused credentials.
func (s *Store) Push(ctx context.Context, ref string, opt runtime.PushOptions) (runtime.Pushed, error) {
	name, err := pushName(ref)
	if err != nil {
		return runtime.Pushed{}, fmt.Errorf("push %s: %w", ref, err)
	}
	done, err := s.push(s.context(ctx), name, opt)
	if err != nil {
		return runtime.Pushed{}, fmt.Errorf("push %s: %w", reference.FamiliarString(name), err)
	}
	return done, nil
}

// pushName is the tag that a registry shall give to the image.
func pushName(ref string) (reference.NamedTagged, error) {
	if idPattern.MatchString(ref) && len(ref) >= 64 {
		return nil, fmt.Errorf("an ID names no registry: give the image a name first with `dhow tag %s NAME`: %w", ref, runtime.ErrInvalid)
	}
	name, err := parseName(ref)
	if err != nil {
		return nil, err
	}
	tagged, ok := name.(reference.NamedTagged)
	if !ok {
		return nil, fmt.Errorf("a digest is no name to push to: use a tag: %w", runtime.ErrInvalid)
	}
	return tagged, nil
}

func (s *Store) push(ctx context.Context, name reference.NamedTagged, opt runtime.PushOptions) (runtime.Pushed, error) {
	f, err := s.findOrFetch(ctx, name, opt)
	if err != nil {
		return runtime.Pushed{}, err
	}
	target := f.record.Target
	if opt.Platform != "" {
		target = f.image.manifest
	}
	ctx, l, err := s.hold(ctx, target.Digest)
	if err != nil {
		return runtime.Pushed{}, err
	}
	defer l.end(ctx)
	out, err := s.outgoing(ctx, target)
	if err != nil {
		return runtime.Pushed{}, err
	}
	if err := s.mountable(ctx, name, out); err != nil {
		return runtime.Pushed{}, err
	}
	if err := s.transmit(ctx, name, out, opt); err != nil {
		return runtime.Pushed{}, err
	}
	if err := s.setNames(ctx, []named{{record: f.record.Name, target: f.record.Target, pinned: f.record.Labels[pinnedLabel] != "", made: f.record.Labels[madeLabel] != "", origin: registryOrigin}}); err != nil {
		s.log.Warn("remember that a registry has an image", "image", reference.FamiliarString(name), "error", err)
	}
	s.log.Info("pushed image", "image", reference.FamiliarString(name), "digest", out.target.Digest)
	s.publish("push", reference.FamiliarString(name), reference.FamiliarName(name))
	return runtime.Pushed{Digest: out.target.Digest.String(), Size: out.target.Size, Missing: out.missing}, nil
}

// findOrFetch takes an image that is not here from another node that has it.
func (s *Store) findOrFetch(ctx context.Context, name reference.NamedTagged, opt runtime.PushOptions) (*found, error) {
	f, err := s.find(ctx, name.String(), opt.Platform)
	if s.cfg.Peers == nil || !errors.Is(err, runtime.ErrNotFound) {
		return f, err
	}
	_, fetched := s.pull(ctx, name, runtime.PullOptions{Platform: opt.Platform, NoRegistry: true, Progress: opt.Progress})
	if errors.Is(fetched, runtime.ErrNotFound) {
		return nil, err
	}
	if fetched != nil {
		return nil, fetched
	}
	return s.find(ctx, name.String(), opt.Platform)
}

// transmit sends out to the registry of name, and gives it that name there.
func (s *Store) transmit(ctx context.Context, name reference.NamedTagged, out *outgoing, opt runtime.PushOptions) error {
	reg := s.registry(reference.Domain(name), opt.Auth)
	reg.op = opPush
	defer reg.close()
	p := newProgress(opt.Progress, "")
	reg.onWait = func(status string) { p.status("", status) }
	t := &upload{store: s, out: out, progress: p, statuses: docker.NewInMemoryTracker()}
	resolver := docker.NewResolver(docker.ResolverOptions{Hosts: reg.hosts, Headers: userAgent(), Tracker: t.statuses})
	var err error
	if t.pusher, err = resolver.Pusher(ctx, name.String()+"@"+out.target.Digest.String()); err != nil {
		return reg.explain(err)
	}
	if err := t.run(ctx); err != nil {
		return reg.explain(err)
	}
	return nil
}

// hold keeps an image that is here from the collector, also when its name goes.
func (s *Store) hold(ctx context.Context, target digest.Digest) (context.Context, *lease, error) {
	ctx, l, err := s.lease(ctx, "push", digest.FromString(rand.Text()))
	if err != nil {
		return nil, nil, err
	}
	err = s.leases.AddResource(ctx, leases.Lease{ID: l.id}, leases.Resource{ID: target.String(), Type: "content"})
	if err != nil {
		l.end(ctx)
		return nil, nil, fmt.Errorf("lease: %w", err)
	}
	return ctx, l, nil
}

// upload is one transfer to a registry.
type upload struct {
	store    *Store
	out      *outgoing
	pusher   remotes.Pusher
	statuses docker.StatusTracker
	progress *progress
	met      atomic.Bool // the registry has answered
}

// unreachableError is of a registry that has never answered: to ask again is no use.
type unreachableError struct{ error }

func (e unreachableError) Unwrap() error { return e.error }

// run sends what is named before what names it: a registry refuses a manifest
// whose layers it does not have, and the tag comes last.
func (t *upload) run(ctx context.Context) error {
	for _, d := range t.out.blobs {
		if images.IsLayerType(d.MediaType) {
			t.progress.layer(d, "Preparing", 0)
		}
	}
	g, each := errgroup.WithContext(ctx)
	g.SetLimit(layersAtOnce)
	for _, d := range t.out.blobs {
		g.Go(func() error { return t.send(each, d) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, d := range append(t.out.manifests, t.out.target) {
		if err := t.send(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (t *upload) send(ctx context.Context, d ocispec.Descriptor) error {
	err := retry(ctx, func() error { return t.once(ctx, d) })
	if err != nil {
		return fmt.Errorf("send %s %s: %w", mediaType(d), short(d.Digest), err)
	}
	if !images.IsLayerType(d.MediaType) {
		return nil
	}
	status, err := t.statuses.GetStatus(remotes.MakeRefKey(ctx, d))
	switch {
	case err != nil:
		return err
	case status.Exists:
		t.progress.layer(d, "Layer already exists", 0)
	case status.MountedFrom != "":
		_, repo, _ := strings.Cut(status.MountedFrom, "/")
		t.progress.layer(d, "Mounted from "+repo, 0)
	default:
		t.progress.layer(d, "Pushed", 0)
	}
	return nil
}

func (t *upload) once(ctx context.Context, d ocispec.Descriptor) error {
	w, err := t.pusher.Push(ctx, d)
	var status remoteerrors.ErrUnexpectedStatus
	switch {
	case err == nil, errdefs.IsAlreadyExists(err), errors.As(err, &status):
		t.met.Store(true)
	case !t.met.Load():
		return unreachableError{err}
	}
	if errdefs.IsAlreadyExists(err) {
		return nil
	}
	if err != nil {
		return err
	}
	t.met.Store(true) // it has said where to send it
	blob, err := t.open(ctx, d)
	if err != nil {
		return errors.Join(err, w.Close())
	}
	defer blob.Close()
	read := io.NewSectionReader(countedBlob{blob, d, t.progress}, 0, d.Size)
	err = content.Copy(ctx, w, read, d.Size, d.Digest)
	closed := w.Close()
	if err == nil {
		err = closed
	}
	return err
}

func (t *upload) open(ctx context.Context, d ocispec.Descriptor) (content.ReaderAt, error) {
	if data, ok := t.out.made[d.Digest]; ok {
		return madeReader{bytes.NewReader(data)}, nil
	}
	return t.store.content.ReaderAt(ctx, d)
}

type madeReader struct{ *bytes.Reader }

func (madeReader) Close() error { return nil }

// countedBlob tells how far the reading of a layer has come.
type countedBlob struct {
	io.ReaderAt
	desc     ocispec.Descriptor
	progress *progress
}

func (b countedBlob) ReadAt(p []byte, off int64) (int, error) {
	n, err := b.ReaderAt.ReadAt(p, off)
	if images.IsLayerType(b.desc.MediaType) {
		b.progress.bytes(b.desc, "Pushing", off+int64(n))
	}
	return n, err
}
