package worker

import (
	"context"
	"strings"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/moby/buildkit/cache"
	"github.com/moby/buildkit/cache/metadata"
	"github.com/moby/buildkit/util/bklog"

	"github.com/dhow-project/dhow/runtime/image/lend"
)

// removeOrphans deletes the cache records whose content the image store has lost,
// because BuildKit would assume that it exists. It also deletes leases without a
// record, which a killed process may leave.
func removeOrphans(ctx context.Context, records *metadata.Store, m leases.Manager) error {
	kept := map[string]bool{}
	list, err := m.List(namespaces.WithNamespace(ctx, namespace), `labels."`+lend.Label+`"`)
	if err != nil {
		return err
	}
	for _, l := range list {
		kept[l.ID] = true
	}
	all, err := records.All()
	if err != nil {
		return err
	}
	known := map[string]bool{}
	for _, r := range all {
		known[r.ID()] = true
		if !kept[r.ID()] && !kept[equalMutable(r)] {
			if err := records.Clear(r.ID()); err != nil {
				return err
			}
		}
	}
	for _, l := range list {
		if l.Labels[lend.Temporary] == "" && !known[strings.TrimSuffix(l.ID, "-variants")] { // BuildKit's name for a record's other blobs
			if err := m.Delete(namespaces.WithNamespace(ctx, namespace), l); err != nil {
				return err
			}
		}
	}
	return nil
}

// equalMutable is the record with the file system of a result that is not yet committed.
func equalMutable(r *metadata.StorageItem) (id string) {
	if v := r.Get("cache.equalMutable"); v != nil && v.Unmarshal(&id) != nil {
		return ""
	}
	return id
}

// removeLeftovers removes the file systems of steps that an earlier process did
// not finish. BuildKit itself would keep them until the cache is full. What is
// finished and not yet committed is the "equal mutable" of a result, and stays;
// so do cache mounts, which say of themselves that they are to be kept.
func removeLeftovers(ctx context.Context, records *metadata.Store, m cache.Manager) error {
	all, err := records.All()
	if err != nil {
		return err
	}
	results := map[string]bool{}
	for _, r := range all {
		results[equalMutable(r)] = true
	}
	for _, r := range all {
		if results[r.ID()] {
			continue
		}
		ref, err := m.GetMutable(ctx, r.ID())
		if err != nil {
			continue // finished
		}
		if err := ref.Release(ctx); err != nil {
			bklog.G(ctx).WithError(err).Warn("remove the rest of an interrupted step")
		}
	}
	return nil
}
