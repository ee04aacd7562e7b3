package image

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// maxProject and maxProjectFiles bound a stack that is read from a registry.
const (
	maxProject      = 4 << 20
	maxProjectFiles = 100
)

// projectExtends marks a file that another one of the stack extends.
const projectExtends = "com.docker.compose.extends"

// PullFiles gets the files of a stack that PushFiles or docker compose has sent
// to the registry that ref begins with.
func (s *Store) PullFiles(ctx context.Context, ref string, auth *runtime.RegistryAuth) ([]stack.File, error) {
	name, err := parseName(ref)
	if err != nil {
		return nil, err
	}
	ctx = s.context(ctx)
	reg := s.registry(reference.Domain(name), auth)
	reg.op = opStack
	defer reg.close()
	src := &source{name: name, registry: reg, progress: newProgress(nil, "")}
	target, fetcher, err := src.fromRegistry(ctx)
	if err != nil {
		return nil, fmt.Errorf("read stack %s: %w", reference.FamiliarString(name), err)
	}
	files, err := projectFiles(ctx, fetcher, target)
	if err != nil {
		return nil, fmt.Errorf("read stack %s: %w", reference.FamiliarString(name), reg.explain(err))
	}
	return files, nil
}

func projectFiles(ctx context.Context, f remotes.Fetcher, target ocispec.Descriptor) (files []stack.File, err error) {
	if images.IsIndexType(target.MediaType) {
		return nil, fmt.Errorf("the registry has an image under this name, no published stack: %w", runtime.ErrInvalid)
	}
	data, err := fetchSmall(ctx, f, target)
	if err != nil {
		return nil, err
	}
	var m ocispec.Manifest
	if err := json.Unmarshal(data, &m); err != nil {
		return nil, fmt.Errorf("manifest: %w: %w", err, runtime.ErrInvalid)
	}
	switch kind := cmp.Or(m.ArtifactType, m.Config.MediaType); {
	case images.IsConfigType(kind):
		return nil, fmt.Errorf("the registry has an image under this name, no published stack: %w", runtime.ErrInvalid)
	case kind != projectType && kind != projectConfig:
		return nil, fmt.Errorf("the registry has no published stack under this name, but %s: %w", cmp.Or(kind, "something without a type"), runtime.ErrInvalid)
	case len(m.Layers) > maxProjectFiles:
		return nil, fmt.Errorf("it has %d files, more than %d: %w", len(m.Layers), maxProjectFiles, runtime.ErrInvalid)
	}
	left, whole := int64(maxProject), false
	for _, l := range m.Layers {
		file := stack.File{Name: cmp.Or(l.Annotations[projectFileName], "compose.yaml")}
		switch {
		case l.Annotations[projectExtends] != "":
			return nil, fmt.Errorf("its services extend those of another file, which is not read from a registry; publish what `docker compose config` prints: %w", runtime.ErrInvalid)
		case l.MediaType == projectVarsType:
			file = stack.File{Name: l.Annotations[projectVarsName], Vars: true}
		case l.MediaType != projectFileType: // one of an empty stack
			continue
		}
		if file.Name != path.Base(file.Name) {
			return nil, fmt.Errorf("%q is no name for a file of a stack: %w", file.Name, runtime.ErrInvalid)
		}
		left -= max(l.Size, 0)
		if left < 0 {
			return nil, fmt.Errorf("its files are larger than %d MiB: %w", maxProject>>20, runtime.ErrInvalid)
		}
		if file.Content, err = fetchSmall(ctx, f, l); err != nil {
			return nil, fmt.Errorf("%s: %w", file.Name, err)
		}
		whole = whole || !file.Vars
		files = append(files, file)
	}
	if !whole {
		return nil, fmt.Errorf("it has no Compose file: %w", runtime.ErrInvalid)
	}
	return files, nil
}

// fetchSmall reads what d describes into memory, and checks that it is that.
func fetchSmall(ctx context.Context, f remotes.Fetcher, d ocispec.Descriptor) ([]byte, error) {
	if d.Size < 0 || d.Size > maxJSON {
		return nil, fmt.Errorf("%s of %d bytes: larger than %d MiB: %w", mediaType(d), d.Size, maxJSON>>20, runtime.ErrInvalid)
	}
	if err := d.Digest.Validate(); err != nil {
		return nil, fmt.Errorf("digest %q: %w: %w", d.Digest, err, runtime.ErrInvalid)
	}
	rc, err := f.Fetch(ctx, d)
	if err != nil {
		return nil, err
	}
	defer rc.Close()
	data, err := io.ReadAll(io.LimitReader(rc, d.Size+1))
	if err != nil {
		return nil, err
	}
	if digest.FromBytes(data) != d.Digest {
		return nil, fmt.Errorf("the registry sent something else than %s: %w", short(d.Digest), runtime.ErrInvalid)
	}
	return data, nil
}
