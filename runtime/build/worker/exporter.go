package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/buildkit/cache"
	"github.com/moby/buildkit/cache/config"
	"github.com/moby/buildkit/exporter"
	"github.com/moby/buildkit/exporter/containerimage/exptypes"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/util/progress"
	"github.com/moby/buildkit/worker/base"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/runtime/image/lend"
)

// exporterName is what Docker's clients ask for when an image shall be in the
// daemon's store.
const exporterName = "moby"

// danglingPrefix is of images without a name, as the image store has it.
const danglingPrefix = "dangling"

// worker is BuildKit's with that exporter.
type worker struct {
	*base.Worker
	stores *stores
}

func (w worker) Exporter(name string, sm *session.Manager) (exporter.Exporter, error) {
	if name != exporterName {
		return w.Worker.Exporter(name, sm)
	}
	image, err := w.Worker.Exporter("image", sm)
	if err != nil {
		return nil, err
	}
	return storeExporter{image, w}, nil
}

// storeExporter exports built images to the daemon's image store.
type storeExporter struct {
	exporter.Exporter
	worker worker
}

func (e storeExporter) Resolve(ctx context.Context, id int, attrs map[string]string) (exporter.ExporterInstance, error) {
	attrs = maps.Clone(attrs)
	if attrs == nil {
		attrs = map[string]string{}
	}
	names, err := fullNames(attrs[string(exptypes.OptKeyName)])
	if err != nil {
		return nil, err
	}
	store := attrs[string(exptypes.OptKeyStore)] != "false"
	var labels map[string]string
	if v := attrs[lend.ForStack]; v != "" {
		labels = map[string]string{lend.ForStack: v}
		delete(attrs, lend.ForStack)
	}
	attrs[string(exptypes.OptKeyName)] = strings.Join(names, ",")
	attrs[string(exptypes.OptKeyStore)] = "false" // it names an image too early: before its layers are known
	inner, err := e.Exporter.Resolve(ctx, id, attrs)
	if err != nil {
		return nil, err
	}
	return &export{ExporterInstance: inner, worker: e.worker, names: names, labels: labels, store: store}, nil
}

// fullNames are comma-separated names as the store has them: web:1 is
// docker.io/library/web:1.
func fullNames(list string) (out []string, _ error) {
	if list == "" {
		return nil, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		ref, err := reference.ParseNormalizedNamed(name)
		if err != nil {
			return nil, fmt.Errorf("image name %q: %w", name, err)
		}
		out = append(out, reference.TagNameOnly(ref).String())
	}
	return out, nil
}

type export struct {
	exporter.ExporterInstance
	worker worker
	names  []string
	labels map[string]string // for the store
	store  bool
}

func (e *export) Export(ctx context.Context, src *exporter.Source, info exporter.ExportBuildInfo) (map[string]string, exporter.FinalizeFunc, exporter.DescriptorReference, error) {
	if err := e.worker.compress(ctx, refsOf(src), e.Config().Compression(), info.SessionID); err != nil {
		return nil, nil, nil, err
	}
	if !e.store {
		return e.ExporterInstance.Export(ctx, src, info)
	}
	layers, lctx := errgroup.WithContext(ctx)
	layers.Go(func() error { return e.layers(lctx, refsOf(src), info.SessionID) })
	finish, finalize, desc, err := e.ExporterInstance.Export(ctx, src, info)
	if err = errors.Join(err, layers.Wait()); err == nil {
		err = e.name(ctx, desc.Descriptor())
	}
	if err != nil && desc != nil {
		err = errors.Join(err, desc.Release())
	}
	if err != nil {
		return nil, nil, nil, err
	}
	return finish, finalize, desc, nil
}

// layers ensures that the store has an image's layers and knows their source snapshots.
func (e *export) layers(ctx context.Context, refs []cache.ImmutableRef, sessionID string) error {
	cfg := config.RefConfig{Compression: e.Config().Compression()}
	for _, r := range refs {
		remotes, err := r.GetRemotes(ctx, false, cfg, false, session.NewGroup(sessionID))
		if err != nil {
			return err
		}
		if lazy, ok := remotes[0].Provider.(cache.Unlazier); ok { // of a base image, only what was needed has been fetched
			if err := lazy.Unlazy(ctx); err != nil {
				return err
			}
		}
		if err := e.worker.stores.label(ctx, r, remotes[0].Descriptors); err != nil {
			return err
		}
	}
	return nil
}

// name puts the image into the store, under its names.
func (e *export) name(ctx context.Context, target ocispec.Descriptor) error {
	names := e.names
	if len(names) == 0 {
		names = []string{danglingPrefix + "@" + target.Digest.String()}
	}
	for _, name := range names {
		done := progress.OneOff(ctx, "naming to "+name)
		_, err := e.worker.stores.images.Create(ctx, images.Image{Name: name, Target: target, Labels: e.labels})
		if err := done(err); err != nil {
			return err
		}
	}
	return nil
}

// refsOf returns an image's root file systems, one per platform. An empty image has none.
func refsOf(src *exporter.Source) (refs []cache.ImmutableRef) {
	if src.Ref != nil {
		refs = append(refs, src.Ref)
	}
	for _, r := range src.Refs {
		if r != nil {
			refs = append(refs, r)
		}
	}
	return refs
}

// label tells the store which directory each layer was made from, so that it
// need not extract what is there.
func (s *stores) label(ctx context.Context, ref cache.ImmutableRef, layers []ocispec.Descriptor) error {
	chain := ref.LayerChain()
	defer chain.Release(context.WithoutCancel(ctx)) //nolint:errcheck // it says what it cannot do in its log
	if len(chain) != len(layers) {
		return nil // one directory for several layers: the store extracts them
	}
	ctx = namespaces.WithNamespace(ctx, namespace)
	var diffs []digest.Digest
	var made []snapshots.Info
	below := "" // the snapshot of the layers so far
	for i, l := range layers {
		diffs = append(diffs, digest.Digest(l.Annotations[labels.LabelUncompressed]))
		name, id := chain[i].GetString("cache.snapshot"), identity.ChainID(diffs).String()
		if name == "" {
			name = chain[i].ID()
		}
		info, err := s.layers.Stat(ctx, name)
		if errdefs.IsNotFound(err) || err == nil && info.Parent != below {
			break // made on something else, as by COPY --link: it is not the whole of this image
		}
		if err != nil {
			return fmt.Errorf("layer %s: %w", id, err)
		}
		if below = sharedName(name); below != id && info.Labels[snapshots.LabelSnapshotRef] != id {
			info.Labels = map[string]string{snapshots.LabelSnapshotRef: id}
			made = append(made, info)
		}
	}
	var updates errgroup.Group // each waits for the disk
	for _, info := range made {
		updates.Go(func() error {
			if _, err := s.layers.Update(ctx, info, "labels."+snapshots.LabelSnapshotRef); err != nil && !errdefs.IsNotFound(err) {
				return fmt.Errorf("layer %s: %w", info.Labels[snapshots.LabelSnapshotRef], err)
			}
			return nil
		})
	}
	return updates.Wait()
}
