package client

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	contentlocal "github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/distribution/reference"
	"github.com/moby/buildkit/client/llb"
	"github.com/moby/buildkit/client/ociindex"
	"github.com/moby/buildkit/frontend/dockerfile/dfgitutil"

	"github.com/dhow-project/dhow/stack"
)

// inputs are the files of a build: they become attributes of the frontend.
type inputs struct {
	attrs  map[string]string
	trees  map[string]tree          // directories of this machine, by the names that BuildKit asks for
	stores map[string]content.Store // images in OCI layouts, by key
	linked map[string]string        // services whose images are contexts, by the context's name

	definition *llb.State // the Dockerfile, when it goes along with the order
	dir        string     // of the main context; "": it is none of this machine
	dockerfile string     // for errors: as the user finds it
	text       []byte     // of the Dockerfile; nil when the builder fetches it, or somebody else's frontend reads it
}

// sources is where inputs come from.
type sources struct {
	archives *archives
}

func (s *sources) inputs(name string, b stack.Build) (*inputs, error) {
	in := &inputs{attrs: map[string]string{}, trees: map[string]tree{}, stores: map[string]content.Store{}, linked: map[string]string{}}
	if err := s.main(in, name, b); err != nil {
		return nil, err
	}
	for _, n := range slices.Sorted(maps.Keys(b.Contexts)) {
		if err := s.additional(in, n, b.Contexts[n]); err != nil {
			return nil, fmt.Errorf("additional context %s: %w", n, err)
		}
	}
	return in, nil
}

// main is the context that COPY reads from, and the Dockerfile.
func (s *sources) main(in *inputs, name string, b stack.Build) error {
	at := b.Context
	switch {
	case at == "":
		in.trees["context"] = tree{"nothing", memFS{}}
	case remote(at):
		in.attrs["context"] = at
	default:
		fi, err := os.Stat(at)
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("no directory %s to build from", at)
		}
		if err != nil {
			return err
		}
		if !fi.IsDir() {
			in.attrs["context"] = s.archives.add(at)
			break
		}
		in.dir = at
		if in.trees["context"], err = directory(at); err != nil {
			return err
		}
	}
	return in.define(name, b)
}

// additional is one of additional_contexts.
func (s *sources) additional(in *inputs, name, from string) error {
	named, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return fmt.Errorf("a context is called like an image or a stage: %w", err)
	}
	name = strings.TrimSuffix(reference.FamiliarString(named), ":latest") // as the frontend looks it up
	scheme, rest, _ := strings.Cut(from, "://")
	switch {
	case strings.HasPrefix(from, servicePrefix):
		in.linked[name] = strings.TrimPrefix(from, servicePrefix)
	case scheme == "docker-image":
		in.attrs["context:"+name] = from
	case scheme == "oci-layout":
		id, store, err := layout(rest)
		if err != nil {
			return err
		}
		in.stores[key(rest)] = store
		in.attrs["context:"+name] = "oci-layout://" + key(rest) + "@" + id
	case remote(from):
		in.attrs["context:"+name] = from
	default:
		t, err := directory(from)
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("no directory %s", from)
		}
		if err != nil {
			return err
		}
		in.attrs["context:"+name] = "local:" + name
		in.trees[name] = t
	}
	return nil
}

// remote says whether the builder fetches the context itself.
func remote(at string) bool {
	if strings.HasPrefix(at, "/") {
		return false
	}
	_, git, _ := dfgitutil.ParseGitRef(at)
	return git || strings.HasPrefix(at, "http://") || strings.HasPrefix(at, "https://")
}

// layout finds an image in a directory that is an OCI layout: "PATH", "PATH:TAG"
// or "PATH@DIGEST".
func layout(at string) (digest string, _ content.Store, err error) {
	path, digest, _ := strings.Cut(at, "@")
	tag := ""
	if _, err := os.Stat(path); err != nil {
		if i := strings.LastIndex(path, ":"); i > strings.LastIndex(path, "/") {
			path, tag = path[:i], path[i+1:]
		}
	}
	if _, err := os.Stat(filepath.Join(path, "index.json")); err != nil {
		return "", nil, fmt.Errorf("%s is not an OCI layout: %w", path, err)
	}
	if digest == "" {
		index := ociindex.NewStoreIndex(path)
		desc, err := index.GetSingle()
		if tag != "" {
			desc, err = index.Get(tag)
		}
		if err != nil {
			return "", nil, fmt.Errorf("%s: %w", path, err)
		}
		if desc == nil {
			return "", nil, fmt.Errorf("%s: no single image; name one as %s:TAG", path, path)
		}
		digest = desc.Digest.String()
	}
	store, err := contentlocal.NewStore(path)
	return digest, store, err
}
