package image

import (
	"bytes"
	"compress/gzip"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/image/imagetest"
)

// A container of a committed image sees what the one before saw, to the last mode bit.
func TestCommit(t *testing.T) {
	ctx, s, dir := t.Context(), newStore(t, nil), mountDir(t)
	img := simple("app:1", "low", "high")
	img.Layers[0] = append(img.Layers[0], imagetest.File{Path: "gone/f", Content: []byte("g")}, imagetest.File{Path: "again/old", Content: []byte("o")},
		imagetest.File{Path: "again/sub/old", Content: []byte("o")}, imagetest.File{Path: "kind", Content: []byte("file")}, imagetest.File{Path: "deep/a/b/c", Content: []byte("c")},
		imagetest.File{Path: "private/", Mode: 0o1700, UID: 7, GID: 8})
	load(t, s, img)
	id, root := get(t, s, "app:1").ID, filepath.Join(dir, "root")
	if err := s.MountRootfs(ctx, "c1", id, root); err != nil {
		t.Fatal(err)
	}
	p := func(name string) string { return filepath.Join(root, name) }
	old := time.Unix(1e9, 0)
	for _, err := range []error{
		os.WriteFile(p("data/1"), []byte("changed"), 0o600), os.RemoveAll(p("gone")),
		os.RemoveAll(p("again")), os.MkdirAll(p("again/sub"), 0o755), os.WriteFile(p("again/new"), nil, 0o644),
		os.Remove(p("kind")), os.Mkdir(p("kind"), 0o750),
		os.WriteFile(p("deep/a/b/d"), []byte("d"), 0o644), os.WriteFile(p("private/f"), nil, 0o644),
		os.WriteFile(p("owned"), []byte("x"), 0o644), os.Chown(p("owned"), 1000, 2000), os.Chmod(p("owned"), 0o755|os.ModeSetuid), os.Chtimes(p("owned"), old, old),
		os.Link(p("owned"), p("second")), os.Symlink("/owned", p("link")), os.Mkdir(p("sticky"), 0o777), os.Chmod(p("sticky"), 0o777|os.ModeSticky),
		unix.Mknod(p("null"), unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))), unix.Mkfifo(p("pipe"), 0o600),
		unix.Setxattr(p("data/1"), "user.note", []byte("kept"), 0),
		unix.Setxattr(p("owned"), "security.capability", []byte("\x01\x00\x00\x02\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"), 0),
		os.WriteFile(p("long"+strings.Repeat("n", 200)), []byte(strings.Repeat("content", 1e5)), 0o644),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	made, err := s.Commit(ctx, "c1", id, runtime.NewImage{Name: "app:2", Author: "ann", Comment: "a step", CreatedBy: "sh", Config: runtime.ImageConfig{Cmd: []string{"run"}, ExposedPorts: []string{"80/tcp"}, Healthcheck: &runtime.ImageHealthcheck{Test: []string{"CMD", "x"}}}})
	if err != nil {
		t.Fatal(err)
	}
	got := get(t, s, "app:2")
	if got.ID != made || got.Author != "ann" || got.Comment != "a step" || !slices.Equal(got.Config.Cmd, []string{"run"}) || got.Config.Healthcheck.Test[1] != "x" || len(got.Layers) != 3 || len(got.History) != 3 || got.History[2].Size == 0 {
		t.Errorf("image is %+v", got)
	}
	other := filepath.Join(dir, "other")
	if err := s.MountRootfs(ctx, "c2", made, other); err != nil {
		t.Fatal(err)
	}
	if a, b := tree(t, root), tree(t, other); a != b {
		t.Errorf("the container had\n%s\nthe image has\n%s", a, b)
	}
	if list, err := s.Changes(ctx, "c2"); err != nil || len(list) > 0 {
		t.Errorf("the new container has changed %v, %v", list, err)
	}

	t.Run("without a change, without a name", func(t *testing.T) {
		again, err := s.Commit(ctx, "c2", made, runtime.NewImage{})
		if err != nil {
			t.Fatal(err)
		}
		if got := get(t, s, again); len(got.Tags) > 0 || len(got.Layers) != 4 {
			t.Errorf("image is %+v", got)
		}
	})
	t.Run("pushed and pulled", func(t *testing.T) {
		reg := newRegistry(t, false)
		if err := s.Tag(ctx, "app:2", reg.host()+"/app:2"); err != nil {
			t.Fatal(err)
		}
		pushed(t, s, reg.host()+"/app:2", runtime.PushOptions{})
		if img, err := newStore(t, nil).Pull(ctx, reg.host()+"/app:2", runtime.PullOptions{}); err != nil || img.ID != made {
			t.Errorf("%+v, %v", img, err)
		}
	})
	t.Run("of an image that is gone", func(t *testing.T) {
		_, err := s.Commit(ctx, "c1", "sha256:"+strings.Repeat("0", 64), runtime.NewImage{})
		wantErr(t, err, runtime.ErrNotFound, "commit c1", "is gone")
	})
	if ls, _ := s.leases.List(s.context(ctx)); len(ls) > 0 {
		t.Errorf("leases left: %v", ls)
	}
}

// tree lists all below root with what tar is to keep.
func tree(t *testing.T, root string) string {
	t.Helper()
	var out strings.Builder
	inodes := map[uint64]string{}
	err := filepath.WalkDir(root, func(p string, d os.DirEntry, err error) error {
		if err != nil || p == root {
			return err
		}
		st, err := os.Lstat(p)
		if err != nil {
			return err
		}
		sys, name := st.Sys().(*syscall.Stat_t), strings.TrimPrefix(p, root)
		line := []string{name, st.Mode().String()}
		if !st.IsDir() { // times of folders change with what is made in them
			line = append(line, st.ModTime().Truncate(time.Second).UTC().String())
			if first := inodes[sys.Ino]; first != "" {
				line = append(line, "= "+first)
			}
			inodes[sys.Ino] = name
		}
		if st.Mode().IsRegular() {
			data, err := os.ReadFile(p)
			if err != nil {
				return err
			}
			line = append(line, short(digest.FromBytes(data)))
		}
		records, err := xattrs(p)
		for _, key := range slices.Sorted(maps.Keys(records)) {
			line = append(line, key+"="+records[key])
		}
		out.WriteString(strings.Join(line, " ") + " " + time.Duration(sys.Uid).String() + time.Duration(sys.Gid).String() + time.Duration(sys.Rdev).String() + "\n")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func zipped(t *testing.T, data []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	if _, err := w.Write(data); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func TestImport(t *testing.T) {
	s := newStore(t, nil)
	archive := imagetest.LayerTar(t, []imagetest.File{{Path: "bin/app", Content: []byte("program"), Mode: 0o755}})
	for name, data := range map[string][]byte{"plain": archive, "gzip": zipped(t, archive)} {
		id, err := s.Import(t.Context(), bytes.NewReader(data), runtime.NewImage{Name: "own:" + name, Comment: "imported", Platform: "linux/arm64", Config: runtime.ImageConfig{Cmd: []string{"/bin/app"}}})
		if err != nil {
			t.Fatal(err)
		}
		if got := get(t, s, "own:"+name); got.ID != id || got.Architecture != "arm64" || len(got.Layers) != 1 || got.Config.Cmd[0] != "/bin/app" {
			t.Errorf("%s: %+v", name, got)
		}
	}
	empty := newStore(t, nil)
	for name, data := range map[string][]byte{"no archive": []byte(strings.Repeat("nonsense ", 1000)), "cut off": archive[:515], "nothing": nil} {
		_, err := empty.Import(t.Context(), bytes.NewReader(data), runtime.NewImage{Name: "x"})
		wantErr(t, err, runtime.ErrInvalid, "import")
		t.Log(name, err)
	}
	_, err := empty.Import(t.Context(), bytes.NewReader(archive), runtime.NewImage{Name: "Bad Name"})
	wantErr(t, err, runtime.ErrInvalid, "Bad Name")
	_, err = empty.Import(t.Context(), bytes.NewReader(archive), runtime.NewImage{Platform: "a/b/c/d/e"})
	wantErr(t, err, runtime.ErrInvalid, "a/b/c/d/e")
	wantEmpty(t, empty)
}
