package image

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
)

// Commit makes an image of what a container's files are now: its image, and on
// top a layer of what it has written. It returns the ID. Nobody should write
// meanwhile: a file that shrinks while it is read is an error.
func (s *Store) Commit(ctx context.Context, containerID, imageID string, n runtime.NewImage) (string, error) {
	id, err := s.commit(s.context(ctx), containerID, imageID, n)
	if err != nil {
		return "", fmt.Errorf("commit %s: %w", containerID, s.explainDisk(err))
	}
	return id, nil
}

func (s *Store) commit(ctx context.Context, containerID, imageID string, n runtime.NewImage) (string, error) {
	dir, err := s.layerDir(containerID)
	if err != nil {
		return "", err
	}
	base, err := s.findID(ctx, imageID, digest.Digest(imageID).Encoded(), nil)
	if errors.Is(err, runtime.ErrNotFound) {
		return "", fmt.Errorf("the image that it was made from is gone: pull or load it again: %w", err)
	}
	if err != nil {
		return "", err
	}
	found, err := s.changes(ctx, containerID)
	if err != nil {
		return "", err
	}
	id, err := s.make(ctx, base.image, n, func(w io.Writer) error {
		return writeLayer(ctx, w, filepath.Join(dir, upperDir), found)
	})
	if err == nil && s.cfg.Publish != nil {
		s.cfg.Publish(runtime.Event{Type: "container", Action: "commit", ID: containerID, Time: wallclock.Now(),
			Attrs: map[string]string{"comment": n.Comment, "imageID": id, "imageRef": n.Name}})
	}
	return id, err
}

// Import makes an image of one layer, a tar archive of a root file system,
// plain or compressed with gzip or zstd. It returns the ID.
func (s *Store) Import(ctx context.Context, r io.Reader, n runtime.NewImage) (string, error) {
	ctx = s.context(ctx)
	plain, err := compression.DecompressStream(ctxReader{ctx, r})
	if err != nil {
		return "", fmt.Errorf("import: %w", damaged(ctx, err))
	}
	defer plain.Close()
	files := bufio.NewReader(plain)
	head, _ := files.Peek(512) // what is wrong with less is found below
	if _, err := tar.NewReader(bytes.NewReader(head)).Next(); err != nil && (!errors.Is(err, io.ErrUnexpectedEOF) || len(head) < 512) {
		return "", fmt.Errorf("import: this is no tar archive, plain or compressed with gzip or zstd: %w", runtime.ErrInvalid)
	}
	id, err := s.make(ctx, nil, n, func(w io.Writer) error {
		_, err := io.Copy(w, files)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("import: %w", s.explainDisk(err))
	}
	s.publish("import", id, n.Name)
	return id, nil
}

// make stores an image with one new layer, which fill writes as a tar archive,
// on those of base; nil: none. On an error nothing has changed.
func (s *Store) make(ctx context.Context, base *resolved, n runtime.NewImage, fill func(io.Writer) error) (_ string, err error) {
	record := ""
	if n.Name != "" {
		name, err := pushName(n.Name) // the same rule: a tag, no digest
		if err != nil {
			return "", err
		}
		record = name.String()
	}
	id := rand.Text()
	ctx, l, err := s.lease(ctx, "commit", digest.FromString(id))
	if err != nil {
		return "", err
	}
	defer func() {
		if err == nil {
			l.end(ctx)
			return
		}
		s.abort(context.WithoutCancel(ctx), id)
		s.abandon(ctx, l)
	}()
	config, err := s.configOn(ctx, base, n)
	if err != nil {
		return "", err
	}
	layer, diffID, err := s.storeLayer(ctx, id, fill)
	if err != nil {
		return "", err
	}
	target, err := s.storeImage(ctx, id, base, config, layer, diffID)
	if err != nil {
		return "", err
	}
	if err := s.unpackManifest(ctx, target, newProgress(nil, "")); err != nil {
		return "", damaged(ctx, err)
	}
	s.cache.forget()
	vs, err := s.variants(ctx, target)
	if err != nil {
		return "", err
	}
	if err := s.setNames(ctx, []named{{record: record, target: target}}); err != nil {
		return "", err
	}
	s.log.Info("made image", "image", n.Name, "id", vs[0].id())
	return vs[0].info.ID, nil
}

// platformOf is what an image made here is for.
func platformOf(n runtime.NewImage) (ocispec.Platform, error) {
	if n.Platform == "" {
		return platforms.DefaultSpec(), nil
	}
	p, err := platforms.Parse(n.Platform)
	if err != nil {
		return p, fmt.Errorf("platform %q: %w: %w", n.Platform, err, runtime.ErrInvalid)
	}
	return p, nil
}
