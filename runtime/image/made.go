package image

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/errdefs"
	"github.com/klauspost/compress/gzip"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
)

// madeConfig is a config as this store writes it, with Docker's fields.
type madeConfig struct {
	ocispec.Image
	Comment string     `json:"comment,omitempty"`
	Config  madeFields `json:"config"`
}

type madeFields struct {
	ocispec.ImageConfig
	Healthcheck *runtime.ImageHealthcheck `json:",omitempty"`
	Shell       []string                  `json:",omitempty"`
	OnBuild     []string                  `json:",omitempty"`
}

// configOn is the config of an image that adds one layer to base.
func (s *Store) configOn(ctx context.Context, base *resolved, n runtime.NewImage) (*madeConfig, error) {
	now := wallclock.Now().UTC()
	c := &madeConfig{Comment: n.Comment}
	if base != nil {
		var below configFile
		if err := s.readJSON(ctx, ocispec.Descriptor{Digest: base.id(), MediaType: "image config"}, &below); err != nil {
			return nil, err
		}
		c.Platform, c.History, c.RootFS = below.Platform, below.History, below.RootFS
	} else {
		p, err := platformOf(n)
		if err != nil {
			return nil, err
		}
		c.Platform, c.RootFS.Type = p, "layers"
	}
	c.Created, c.Author = &now, n.Author
	c.History = append(c.History, ocispec.History{Created: &now, CreatedBy: n.CreatedBy, Author: n.Author, Comment: n.Comment})
	w := n.Config
	c.Config = madeFields{Healthcheck: w.Healthcheck, Shell: w.Shell, OnBuild: w.OnBuild, ImageConfig: ocispec.ImageConfig{
		User: w.User, Env: w.Env, Entrypoint: w.Entrypoint, Cmd: w.Cmd, WorkingDir: w.WorkingDir, Labels: w.Labels,
		StopSignal: w.StopSignal, ExposedPorts: setOf(w.ExposedPorts), Volumes: setOf(w.Volumes),
	}}
	return c, nil
}

func setOf(list []string) map[string]struct{} {
	if len(list) == 0 {
		return nil
	}
	out := map[string]struct{}{}
	for _, key := range list {
		out[key] = struct{}{}
	}
	return out
}

// storeLayer stores what fill writes, compressed. id names the partial blob.
func (s *Store) storeLayer(ctx context.Context, id string, fill func(io.Writer) error) (d ocispec.Descriptor, diffID digest.Digest, err error) {
	w, err := content.OpenWriter(ctx, s.content, content.WithRef(id+"/layer"))
	if err != nil {
		return d, "", err
	}
	defer w.Close()
	size := &counter{w: w}
	zip, sum := gzip.NewWriter(size), digest.Canonical.Digester()
	if err := fill(io.MultiWriter(zip, sum.Hash())); err != nil {
		return d, "", err
	}
	if err := zip.Close(); err != nil {
		return d, "", err
	}
	diffID = sum.Digest()
	d = ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayerGzip, Digest: w.Digest(), Size: size.n}
	err = w.Commit(ctx, size.n, d.Digest, content.WithLabels(map[string]string{labels.LabelUncompressed: diffID.String()}))
	if errdefs.IsAlreadyExists(err) {
		err = nil
	}
	return d, diffID, err
}

type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

// storeImage stores config and manifest of an image with one more layer than base.
func (s *Store) storeImage(ctx context.Context, id string, base *resolved, c *madeConfig, layer ocispec.Descriptor, diffID digest.Digest) (ocispec.Descriptor, error) {
	m := ocispec.Manifest{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageManifest}
	if base != nil {
		for _, l := range base.layers {
			l.MediaType = ociLayer(l.MediaType)
			m.Layers = append(m.Layers, l)
		}
	}
	m.Layers = append(m.Layers, layer)
	c.RootFS.DiffIDs = append(c.RootFS.DiffIDs, diffID)
	var err error
	if m.Config, err = s.storeJSON(ctx, id, ocispec.MediaTypeImageConfig, c); err != nil {
		return m.Config, err
	}
	return s.storeJSON(ctx, id, m.MediaType, m)
}

// ociLayer is the OCI's name for a layer in Docker's format: the bytes are the same.
func ociLayer(mediaType string) string {
	switch {
	case !strings.HasPrefix(mediaType, "application/vnd.docker."), images.IsNonDistributable(mediaType):
		return mediaType
	case strings.HasSuffix(mediaType, "gzip"):
		return ocispec.MediaTypeImageLayerGzip
	case strings.HasSuffix(mediaType, "zstd"):
		return ocispec.MediaTypeImageLayerZstd
	}
	return ocispec.MediaTypeImageLayer
}

func (s *Store) storeJSON(ctx context.Context, id, mediaType string, v any) (ocispec.Descriptor, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	d := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
	if err := content.WriteBlob(ctx, s.content, id+"/"+d.Digest.String(), bytes.NewReader(data), d); err != nil {
		return d, fmt.Errorf("store %s: %w", mediaType, err)
	}
	return d, nil
}
