package treewatch

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/fsnotify/fsnotify"
)

// tree is a directory that is watched, except for what is called "out".
type tree struct {
	*testing.T
	dir      string
	w        *Watcher
	reported map[string]bool // of what was waited for: on a busy machine it may be reported twice
}

func newTree(t *testing.T, files ...string) tree {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	tr := tree{T: t, dir: dir, reported: map[string]bool{}}
	tr.write(files...)
	return tr
}

func (t *tree) watch(roots ...string) {
	t.Helper()
	for i := range roots {
		roots[i] = t.at(roots[i])
	}
	w, err := New(roots, func(dir string) bool { return filepath.Base(dir) == "out" })
	if err != nil {
		t.Fatal(err)
	}
	t.w = w
	t.Cleanup(func() { w.Close() })
}

func (t tree) at(name string) string { return filepath.Join(t.dir, name) }

func (t tree) write(names ...string) {
	t.Helper()
	for _, name := range names {
		t.do(os.MkdirAll(filepath.Dir(t.at(name)), 0o755))
		t.do(os.WriteFile(t.at(name), []byte(name), 0o644))
	}
}

func (t tree) do(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sees waits until all the paths were reported, and fails when others are.
func (t tree) sees(want ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	seen := map[string]bool{}
	for len(seen) < len(want) {
		changed, err := t.w.Next(ctx)
		if err != nil {
			t.Fatalf("saw %v of %v: %v", seen, want, err)
		}
		for _, path := range changed {
			name, _ := filepath.Rel(t.dir, path)
			switch {
			case slices.Contains(want, name):
				seen[name] = true
			case !t.reported[name]:
				t.Errorf("%s: is not among %v", name, want)
			}
		}
	}
	for _, name := range want {
		t.reported[name] = true
	}
}

// quiet looks for a moment, and fails when anything new is reported.
func (t tree) quiet() {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*pause)
	defer cancel()
	changed, err := t.w.Next(ctx)
	for _, path := range changed {
		if name, _ := filepath.Rel(t.dir, path); !t.reported[name] {
			t.Errorf("told of %s", name)
		}
	}
	if err != nil && ctx.Err() == nil {
		t.Error(err)
	}
}

// TestDirectoriesAreReadOnce: chmod -R touches them all, each of which has those below it.
func TestDirectoriesAreReadOnce(t *testing.T) {
	tr := newTree(t, "p/a/b/c/x")
	tr.watch("p")
	read, touched := 0, map[string]touch{}
	tr.w.skip = func(string) bool { read++; return false }
	for _, dir := range []string{"p/a", "p/a/b", "p/a/b/c"} {
		tr.do(os.Chmod(tr.at(dir), 0o700))
		touched[tr.at(dir)] = touch{}
	}
	changed, err := tr.w.look(touched)
	if err != nil || len(changed) != 3 || read != 3 {
		t.Errorf("%d directories read for %v, %v", read, changed, err)
	}
}

func TestChangesOfEveryKind(t *testing.T) {
	tr := newTree(t, "p/a", "p/d/x", "p/d/e/y", "p/out/z", "beside")
	tr.watch("p")
	if known := tr.w.Known(); len(known) != 6 { // p, a, d, x, e, y
		t.Errorf("known: %v", known)
	}
	for _, c := range []struct {
		name string
		do   func() error
		want []string
	}{
		{"a file is written", func() error { tr.write("p/a"); return nil }, []string{"p/a"}},
		{"vim saves", func() error {
			tr.write("p/4913")
			tr.do(os.Remove(tr.at("p/4913")))
			tr.do(os.Rename(tr.at("p/a"), tr.at("p/a~")))
			tr.write("p/a")
			return os.Remove(tr.at("p/a~"))
		}, []string{"p/a"}},
		{"an editor saves by renaming", func() error { tr.write("p/tmp"); return os.Rename(tr.at("p/tmp"), tr.at("p/d/x")) }, []string{"p/d/x"}},
		{"mode", func() error { return os.Chmod(tr.at("p/a"), 0o755) }, []string{"p/a"}},
		{"what is left out or beside changes, then a file", func() error { tr.write("p/out/z", "p/out/new", "beside", "p/a"); return nil }, []string{"p/a"}},
		{"a tree is made at once", func() error { tr.write("p/n/m/1", "p/n/m/2"); return nil }, []string{"p/n", "p/n/m", "p/n/m/1", "p/n/m/2"}},
		{"a file in a new directory", func() error { tr.write("p/n/m/3"); return nil }, []string{"p/n/m/3"}},
		{"a directory moves", func() error { return os.Rename(tr.at("p/n"), tr.at("p/o")) },
			[]string{"p/n", "p/n/m", "p/n/m/1", "p/n/m/2", "p/n/m/3", "p/o", "p/o/m", "p/o/m/1", "p/o/m/2", "p/o/m/3"}},
		{"a file in the moved directory", func() error { tr.write("p/o/m/1"); return nil }, []string{"p/o/m/1"}},
		{"a directory is replaced by one like it", func() error { tr.do(os.RemoveAll(tr.at("p/d"))); tr.write("p/d/x"); return nil },
			[]string{"p/d/x", "p/d/e", "p/d/e/y"}},
		{"a file in the replaced directory", func() error { tr.write("p/d/x"); return nil }, []string{"p/d/x"}},
		{"a link", func() error { return os.Symlink("a", tr.at("p/link")) }, []string{"p/link"}},
		{"a directory becomes a file", func() error { tr.do(os.RemoveAll(tr.at("p/o"))); tr.write("p/o"); return nil },
			[]string{"p/o", "p/o/m", "p/o/m/1", "p/o/m/2", "p/o/m/3"}},
		{"the whole tree is away, and comes back with one file less", func() error {
			tr.do(os.Rename(tr.at("p"), tr.at("q")))
			tr.quiet()
			tr.do(os.Remove(tr.at("q/a")))
			return os.Rename(tr.at("q"), tr.at("p"))
		}, []string{"p/a"}},
		{"a file in the tree that came back", func() error { tr.write("p/d/x"); return nil }, []string{"p/d/x"}},
	} {
		tr.do(c.do())
		if !t.Run(c.name, func(t *testing.T) { tr.T = t; tr.sees(c.want...) }) {
			return
		}
		tr.T = t
	}
}

func TestFilesAndTreesThatAreNotThereYet(t *testing.T) {
	tr := newTree(t, "here/.env")
	tr.watch("here/.env", "later/src", "later/src/deeper")
	tr.write("here/other", "later/not", "later/src/a")
	tr.sees("later/src", "later/src/a")
	tr.write("here/.env")
	tr.sees("here/.env")
	tr.write("tmp")
	tr.do(os.Rename(tr.at("tmp"), tr.at("here/.env")))
	tr.sees("here/.env")
	tr.do(os.Remove(tr.at("here/.env")))
	tr.sees("here/.env")
}

func TestBurstIsToldOfAtOnce(t *testing.T) {
	tr := newTree(t, "p/a")
	tr.watch("p")
	var names []string
	for i := range 300 {
		names = append(names, fmt.Sprintf("p/%d", i))
	}
	tr.write(names...)
	tr.sees(names...)
}

// TestDroppedEvents: after an overflow everything is compared.
func TestDroppedEvents(t *testing.T) {
	tr := newTree(t, "p/a", "p/d/x", "p/d/y")
	tr.watch("p")
	tr.do(tr.w.events.Remove(tr.at("p/d"))) // its events are lost
	tr.write("p/d/new")
	tr.do(os.Remove(tr.at("p/d/x")))
	tr.w.all = true
	tr.w.burst.add("", fsnotify.Chmod, time.Now())
	tr.sees("p/d/new", "p/d/x")
	tr.write("p/d/y")
	tr.sees("p/d/y")
}

func TestBurst(t *testing.T) {
	start := time.Unix(0, 0)
	at := func(d time.Duration) time.Time { return start.Add(d) }
	var b burst
	b.add("a", fsnotify.Write, at(0))
	if got := b.take(at(pause / 2)); len(got) != 0 {
		t.Errorf("taken before it was at rest: %v", got)
	}
	if got := b.take(at(pause)); len(got) != 1 || !b.empty() {
		t.Errorf("at rest, but not taken: %v", got)
	}
	b.add("a", fsnotify.Write, at(0))
	b.add("log", fsnotify.Write, at(0))
	for d := time.Duration(0); d <= pause; d += pause / 4 {
		b.add("log", fsnotify.Write, at(d))
	}
	if got := b.take(at(pause + 1)); len(got) != 1 || got["a"].written.IsZero() {
		t.Errorf("a log that is written to holds up a file: %v", got)
	}
	for d := pause; d <= maxPathDelay; d += pause / 4 {
		b.add("log", fsnotify.Write, at(d))
	}
	if got := b.take(at(maxPathDelay + 1)); len(got) != 1 {
		t.Errorf("a log that is written to is never taken: %v", got)
	}
	for i := range 100 {
		b.add(fmt.Sprint(i), fsnotify.Write, at(time.Duration(i)*pause/2))
		if got := b.take(at(time.Duration(i) * pause / 2)); len(got) != 0 {
			t.Errorf("a burst is taken in pieces: %d after %d", len(got), i)
		}
	}
	if got := b.take(at(51 * pause)); len(got) != 100 {
		t.Errorf("%d of a burst", len(got))
	}
	b.add("old", fsnotify.Rename, at(0))
	b.add("new", fsnotify.Create, at(0))
	b.add("old", fsnotify.Rename, at(pause)) // the directory itself tells later
	if got := b.take(at(pause + 1)); len(got) != 2 {
		t.Errorf("the names of what moved are looked at apart: %v", got)
	}
}
