package image

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/diff"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/archive"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	contfs "github.com/containerd/continuity/fs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/internal/durable"
)

// extractor extracts layers straight into their directories, several at once.
// Left alone, containerd would bind-mount the lowest one somewhere below /tmp
// first, and a process that is killed meanwhile would leave that mount behind.
type extractor struct {
	content content.Provider

	mu   sync.Mutex
	made map[string]extracted // by directory, until it is committed; guarded by mu

	flush  sync.Mutex // held while the disk is synced
	synced time.Time  // when the last sync began; guarded by flush
}

// extracted is a layer's directory that is complete but for what only the layers
// below it tell.
type extracted struct {
	at      time.Time
	implied []string // folders that have no entry of their own in the archive
}

func newExtractor(p content.Provider) *extractor {
	return &extractor{content: p, made: map[string]extracted{}}
}

// Apply fits diff.Applier.
func (e *extractor) Apply(ctx context.Context, d ocispec.Descriptor, mounts []mount.Mount, opts ...diff.ApplyOpt) (out ocispec.Descriptor, err error) {
	var c diff.ApplyConfig
	for _, o := range opts {
		if err := o(ctx, d, &c); err != nil {
			return out, err
		}
	}
	dir, parents, err := layerPlace(mounts)
	if err != nil {
		return out, err
	}
	if _, err := images.DiffCompression(ctx, d.MediaType); err != nil {
		return out, err
	}
	blob, err := e.content.ReaderAt(ctx, d)
	if err != nil {
		return out, err
	}
	defer blob.Close()
	plain, err := compression.DecompressStream(&progressReader{content.NewReader(blob), c.Progress, 0})
	if err != nil {
		return out, err
	}
	defer plain.Close()
	sum := digest.Canonical.Digester()
	ahead := readAhead(io.TeeReader(plain, sum.Hash()))
	defer ahead.close()
	f := folders{named: map[string]bool{}}
	_, err = archive.Apply(ctx, dir, ahead, archive.WithConvertWhiteout(archive.OverlayConvertWhiteout), archive.WithParents(parents), archive.WithFilter(f.see))
	if err != nil {
		return out, err
	}
	if _, err := io.Copy(io.Discard, ahead); err != nil { // what follows the archive counts for the digest
		return out, err
	}
	e.mu.Lock()
	e.made[dir] = extracted{time.Now(), f.implied()}
	e.mu.Unlock()
	if c.SyncFs {
		err = durable.SyncFS(dir)
	}
	return ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayer, Digest: sum.Digest(), Size: ahead.n}, err
}

// layerPlace is the directory that a layer goes to, and those below it, the
// topmost first.
func layerPlace(mounts []mount.Mount) (dir string, parents []string, err error) {
	if len(mounts) == 1 && mounts[0].Type == "bind" {
		return mounts[0].Source, nil, nil
	}
	if len(mounts) == 1 && mounts[0].Type == "overlay" {
		for _, o := range mounts[0].Options {
			if upper, ok := strings.CutPrefix(o, "upperdir="); ok {
				dir = upper
			} else if lower, ok := strings.CutPrefix(o, "lowerdir="); ok {
				parents = strings.Split(lower, ":")
			}
		}
	}
	if dir == "" {
		return "", nil, errors.New("a layer needs a directory of its own")
	}
	return dir, parents, nil
}

// folders finds out which folders an archive has without an entry for them.
type folders struct{ named map[string]bool } // false: only as part of another's path

func (f folders) see(h *tar.Header) (bool, error) {
	name := strings.TrimPrefix(path.Clean(h.Name), "/")
	if h.Typeflag == tar.TypeDir {
		f.named[name] = true
	}
	for p := path.Dir(name); p != "."; p = path.Dir(p) {
		if _, seen := f.named[p]; seen {
			break
		}
		f.named[p] = false
	}
	return true, nil
}

// implied are these folders, each after the one that it is in.
func (f folders) implied() (list []string) {
	for name, own := range f.named {
		if !own {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// settle makes the layer in dir ready to be recorded: folders that its archive
// only implies look like those of lowers, and all is on the disk. One sync
// serves all layers that were extracted before it began.
func (e *extractor) settle(dir string, lowers func() ([]string, error)) error {
	e.mu.Lock()
	made, ok := e.made[dir]
	delete(e.made, dir)
	e.mu.Unlock()
	if !ok {
		return nil // somebody else's work
	}
	if len(made.implied) > 0 {
		below, err := lowers()
		if err != nil {
			return err
		}
		for _, name := range made.implied {
			if err := likeBelow(dir, name, below); err != nil {
				return err
			}
		}
		made.at = time.Now()
	}
	e.flush.Lock()
	defer e.flush.Unlock()
	if made.at.Before(e.synced) {
		return nil
	}
	began := time.Now()
	if err := durable.SyncFS(dir); err != nil {
		return err
	}
	e.synced = began
	return nil
}

func (e *extractor) forget(dir string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.made, dir)
}

// likeBelow gives the folder name in dir what the one that it covers has.
func likeBelow(dir, name string, lowers []string) error {
	in, err := contfs.RootPath(dir, path.Dir(name)) // a part of the path may be a link
	if err != nil {
		return err
	}
	at := filepath.Join(in, path.Base(name))
	if st, err := os.Lstat(at); err != nil || !st.IsDir() {
		return err
	}
	rel, err := filepath.Rel(dir, at)
	if err != nil {
		return err
	}
	var below os.FileInfo
	for part := range strings.SplitSeq(rel, "/") {
		if below, lowers = lookBelow(part, lowers); below == nil || !below.IsDir() {
			return nil
		}
	}
	sys, ok := below.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	records, err := xattrs(lowers[0])
	if err != nil {
		return err
	}
	for key, value := range records {
		if err := unix.Lsetxattr(at, strings.TrimPrefix(key, xattrRecord), []byte(value), 0); err != nil {
			return &os.PathError{Op: "setxattr", Path: at, Err: err}
		}
	}
	return errors.Join(os.Lchown(at, int(sys.Uid), int(sys.Gid)), os.Chmod(at, below.Mode()), os.Chtimes(at, below.ModTime(), below.ModTime()))
}

// progressReader tells how much has been read.
type progressReader struct {
	r      io.Reader
	report func(int64) // may be nil
	n      int64
}

func (t *progressReader) Read(p []byte) (int, error) {
	n, err := t.r.Read(p)
	t.n += int64(n)
	if t.report != nil {
		t.report(t.n)
	}
	return n, err
}
