package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/containerd/log"
	"github.com/opencontainers/go-digest"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/image/lend"
)

// Lend serves the store to a builder until l is closed or ctx ends.
func (s *Store) Lend(ctx context.Context, l net.Listener) error {
	srv := lend.Server(lend.Stores{
		Content: s.content, Snapshots: s.snaps, Leases: &batchedLeases{Manager: s.leases, db: s.db}, Images: lentNames{s},
		Context: func(ctx context.Context) context.Context {
			if _, ok := namespaces.Namespace(ctx); !ok { // image requests carry no namespace
				ctx = namespaces.WithNamespace(ctx, namespace)
			}
			return log.WithLogger(ctx, s.logger)
		},
		Collect: func(ctx context.Context) error {
			_, err := s.collect(namespaces.WithNamespace(ctx, namespace))
			return err
		},
	})
	stop := context.AfterFunc(ctx, srv.Stop)
	defer stop()
	if err := srv.Serve(l); err != nil && ctx.Err() == nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("serve images to the builder: %w", err)
	}
	return nil
}

// Lent tells whether the store keeps anything for a builder.
func (s *Store) Lent() bool {
	all, err := s.leases.List(s.context(context.Background()), `labels."`+lend.Label+`"`)
	return err == nil && len(all) > 0
}

// lentNames are the store's names, as a builder sees them.
type lentNames struct{ *Store }

// Get finds what a build begins with: here, or else on another node, from which
// it is fetched.
func (s lentNames) Get(ctx context.Context, name string) (images.Image, error) {
	i, err := s.images.Get(ctx, name)
	if !errdefs.IsNotFound(err) || s.cfg.Peers == nil || len(s.cfg.Peers.Peers(ctx, name)) == 0 {
		return i, err
	}
	if _, perr := s.Pull(ctx, name, runtime.PullOptions{NoRegistry: true, Anywhere: true, ForStack: true}); perr != nil {
		s.log.Debug("no other node has the base of a build", "image", name, "error", perr)
		return i, err // the registry may
	}
	return s.images.Get(ctx, name)
}

func (s lentNames) List(ctx context.Context, filters ...string) ([]images.Image, error) {
	return s.images.List(ctx, filters...)
}

// Set names an image that has been built. Its layers are unpacked already, as
// snapshots of the build: the image takes them over when there is time, or when
// a container asks for them.
func (s lentNames) Set(ctx context.Context, i images.Image) (images.Image, error) {
	n := named{target: i.Target, made: i.Labels[lend.ForStack] != ""}
	if !strings.HasPrefix(i.Name, danglingPrefix) {
		ref, err := parseName(i.Name)
		if err != nil {
			return i, fmt.Errorf("%w: %w", err, errdefs.ErrInvalidArgument)
		}
		n.record = ref.String()
	}
	if old, err := s.images.Get(ctx, cmp.Or(n.record, i.Name)); err == nil && old.Target.Digest == i.Target.Digest && (n.made || byHand(old)) {
		return old, nil // nothing has changed, nor whose it is
	}
	ctx, l, err := s.lease(ctx, "build", digest.FromString(i.Name+i.Target.Digest.String()))
	if err != nil {
		return i, err
	}
	defer l.end(ctx)
	s.cache.forget()
	vs, err := s.variants(ctx, i.Target)
	if err != nil {
		return i, fmt.Errorf("image %s: %w", i.Name, err)
	}
	if err := s.labelTree(ctx, i.Target); err != nil {
		return i, fmt.Errorf("image %s: %w", i.Name, s.explainDisk(err))
	}
	if err := s.setNames(ctx, []named{n}); err != nil {
		return i, err
	}
	if _, err := s.loaded(ctx, []named{n}); err != nil {
		return i, err
	}
	s.work.Go(func() { s.takeOver(vs[0].id(), vs[0].chain) })
	if n.record == "" {
		return i, nil
	}
	return s.images.Get(ctx, n.record)
}

// takeOver unpacks an image that has been built.
func (s *Store) takeOver(id, chain digest.Digest) {
	ctx := s.context(context.Background())
	err := s.ensureUnpacked(ctx, id, chain)
	if _, gone := s.findID(ctx, id.String(), id.Encoded(), nil); errors.Is(gone, runtime.ErrNotFound) {
		_, err = s.collect(ctx) // a concurrent removal could not free these layers
	}
	if err != nil {
		s.log.Warn("unpack image", "image", id, "error", err) // its first container tries again
	}
}

// held splits the leases of an earlier process: those of a builder that keep its
// cache, with the snapshots that they hold, from those that can go.
func (s *Store) held(ctx context.Context, all []leases.Lease) (held map[string]bool, old []leases.Lease, err error) {
	held = map[string]bool{}
	for _, l := range all {
		if l.Labels[lend.Label] == "" || l.Labels[lend.Temporary] != "" {
			old = append(old, l)
			continue
		}
		resources, err := s.leases.ListResources(ctx, l)
		if err != nil && !errdefs.IsNotFound(err) {
			return nil, nil, fmt.Errorf("lease %s: %w", l.ID, err)
		}
		for _, r := range resources {
			if r.Type == "snapshots/"+snapshotterName {
				held[r.ID] = true
			}
		}
	}
	return held, old, nil
}

// RegistryHosts gives a builder the daemon's mirrors, certificates and timeouts. The
// build's client supplies the credentials.
func RegistryHosts(c Config) docker.RegistryHosts {
	s := &Store{cfg: c, log: slog.New(slog.DiscardHandler), dial: dialRegistry, stall: stallTime}
	return func(host string) ([]docker.RegistryHost, error) {
		r := &registry{store: s, domain: host, most: mostWait, creds: &credentials{path: c.DockerConfig, log: s.log}}
		return r.hosts(host)
	}
}
