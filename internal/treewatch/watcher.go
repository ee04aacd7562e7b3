package treewatch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/fsnotify/fsnotify"
)

// Watcher follows trees of files. It is for one goroutine.
type Watcher struct {
	events *fsnotify.Watcher
	roots  []string
	skip   func(dir string) bool
	known  map[string]entry
	burst  burst
	all    bool // the kernel dropped events: everything has to be looked at
}

// entry holds the attributes that reveal a change.
type entry struct {
	mode  fs.FileMode
	size  int64
	mtime time.Time
	inode uint64
}

func entryOf(fi fs.FileInfo) entry {
	e := entry{mode: fi.Mode(), mtime: fi.ModTime(), size: fi.Size()}
	if st, ok := fi.Sys().(*syscall.Stat_t); ok {
		e.inode = st.Ino
	}
	if fi.IsDir() { // its content has entries of its own
		e.mtime, e.size = time.Time{}, 0
	}
	return e
}

// same reports whether the entry is unchanged. For directories only the mode counts,
// because their content has its own entries.
func (e entry) same(now entry) bool {
	return e == now || e.mode.IsDir() && e.mode == now.mode
}

// New follows roots: files or directories, absolute, that need not be there yet.
// What is below a directory that skip names is left out.
func New(roots []string, skip func(dir string) bool) (*Watcher, error) {
	events, err := fsnotify.NewWatcher()
	if errors.Is(err, syscall.EMFILE) {
		return nil, LimitError{"max_user_instances", 512, err}
	}
	if err != nil {
		return nil, fmt.Errorf("watch files: %w", err)
	}
	w := &Watcher{events: events, skip: skip, known: map[string]entry{}}
	w.roots = outermost(slices.Sorted(slices.Values(roots)))
	for _, root := range w.roots {
		if _, err := w.follow(root); err != nil {
			return nil, errors.Join(err, events.Close())
		}
	}
	return w, nil
}

// Close ends the watch.
func (w *Watcher) Close() error { return w.events.Close() }

// Known are the paths of all files and directories that there are, sorted.
func (w *Watcher) Known() []string {
	out := make([]string, 0, len(w.known))
	for path := range w.known {
		out = append(out, path)
	}
	slices.Sort(out)
	return out
}

// Within says whether path is dir or below it.
func Within(dir, path string) bool {
	rest, ok := strings.CutPrefix(path, dir)
	return ok && (rest == "" || rest[0] == '/' || strings.HasSuffix(dir, "/"))
}

// outermost leaves out those of sorted paths that are below others.
func outermost(paths []string) (out []string) {
	for _, path := range paths {
		if !slices.ContainsFunc(out, func(above string) bool { return Within(above, path) }) {
			out = append(out, path)
		}
	}
	return out
}

// Next waits for changes and returns the paths that came, changed or went,
// sorted. Of a directory that comes or goes, all that is in it is named too.
func (w *Watcher) Next(ctx context.Context) ([]string, error) {
	for {
		touched, err := w.gather(ctx)
		if err != nil {
			return nil, err
		}
		changed, err := w.look(touched)
		if err != nil {
			return nil, err
		}
		if len(changed) > 0 {
			slices.Sort(changed)
			return slices.Compact(changed), nil
		}
	}
}

// gather reads events until some paths are at rest.
func (w *Watcher) gather(ctx context.Context) (map[string]touch, error) {
	tick := time.NewTicker(pause / 2)
	defer tick.Stop()
	for {
		var ticks <-chan time.Time
		if !w.burst.empty() {
			ticks = tick.C
		}
		select {
		case e, ok := <-w.events.Events:
			if !ok {
				return nil, errors.New("watch files: ended")
			}
			if w.concerns(e.Name) {
				w.burst.add(e.Name, e.Op, time.Now())
			}
		case err := <-w.events.Errors:
			if !errors.Is(err, fsnotify.ErrEventOverflow) {
				return nil, fmt.Errorf("watch files: %w", err)
			}
			w.all = true
			w.burst.add("", fsnotify.Chmod, time.Now())
		case <-ticks:
			if ready := w.burst.take(time.Now()); len(ready) > 0 {
				return ready, nil
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// concerns says whether an event at path is about a root, what is in it, or a directory on the way to it.
func (w *Watcher) concerns(path string) bool {
	return slices.ContainsFunc(w.roots, func(root string) bool { return Within(root, path) || Within(path, root) })
}

// look finds what has changed at the touched paths, and below those that are directories.
func (w *Watcher) look(touched map[string]touch) (changed []string, err error) {
	again := map[string]bool{} // roots
	var dirs []string
	for _, path := range slices.Sorted(maps.Keys(touched)) { // a directory that is gone before what was in it
		t := touched[path]
		fi, err := os.Lstat(path)
		for _, root := range w.roots {
			if w.all || path != root && Within(path, root) || path == root && (err != nil || fi.IsDir()) {
				again[root] = true
			}
		}
		switch before, known := w.known[path]; {
		case again[path] || !slices.ContainsFunc(w.roots, func(root string) bool { return Within(root, path) }):
		case err != nil: // before others are scanned: what was moved has its watches under the old name
			changed = append(changed, w.forget(path)...)
		case known && t.attributes && before.same(entryOf(fi)):
		case fi.IsDir():
			dirs = append(dirs, path)
		default:
			if before.mode.IsDir() {
				changed = append(changed, w.forget(path)...)
			}
			w.known[path] = entryOf(fi)
			changed = append(changed, path)
		}
	}
	if w.all {
		w.all = false
		for _, root := range w.roots { // one may have got what was in another
			w.release(root)
		}
	}
	for _, dir := range outermost(dirs) { // chmod -R touches every one
		found, err := w.scan(dir)
		if err != nil {
			return nil, err
		}
		changed = append(changed, found...)
	}
	for root := range again {
		found, err := w.follow(root)
		if err != nil {
			return nil, err
		}
		changed = append(changed, found...)
	}
	return changed, nil
}

// follow watches the way to a root and what is in it. A directory that is away
// is not taken for one that was emptied: what is known of it is kept until it is back.
func (w *Watcher) follow(root string) ([]string, error) {
	for dir := filepath.Dir(root); ; dir = filepath.Dir(dir) {
		err := w.events.Add(dir)
		if err == nil || dir == "/" || errors.Is(err, fs.ErrPermission) {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			return nil, w.refused(dir, err)
		}
	}
	fi, err := os.Lstat(root)
	switch {
	case err != nil && w.known[root].mode.IsDir():
		return nil, nil
	case err != nil:
		return w.forget(root), nil //nolint:nilerr // it has gone
	case fi.IsDir():
		return w.scan(root)
	}
	before, known := w.known[root]
	w.known[root] = entryOf(fi)
	if known && before.same(w.known[root]) {
		return nil, nil
	}
	return []string{root}, nil
}

// scan watches a directory and all that are in it, and finds what differs from
// what was known. Each directory is watched before it is read, so that nothing
// comes in between.
func (w *Watcher) scan(top string) (changed []string, err error) {
	w.release(top)
	seen := map[string]bool{}
	err = filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
				return nil // gone again, or nothing that we could bring anywhere
			}
			return err
		}
		if d.IsDir() {
			if w.skip(path) {
				return fs.SkipDir
			}
			if err := w.events.Add(path); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
				return w.refused(path, err)
			}
		}
		fi, err := os.Lstat(path)
		if err != nil {
			return nil //nolint:nilerr // it has gone since
		}
		seen[path] = true
		now := entryOf(fi)
		if before, ok := w.known[path]; !ok || !before.same(now) {
			changed = append(changed, path)
		}
		w.known[path] = now
		return nil
	})
	if err != nil {
		return nil, err
	}
	for path := range w.known {
		if Within(top, path) && !seen[path] {
			delete(w.known, path)
			changed = append(changed, path)
		}
	}
	return changed, nil
}

// release ends the watches of directories that are no longer where they were: a
// directory that was moved would keep its old name, and lose its watch with it.
func (w *Watcher) release(top string) {
	for path, e := range w.known {
		if !e.mode.IsDir() || !Within(top, path) {
			continue
		}
		if fi, err := os.Lstat(path); err != nil || entryOf(fi).inode != e.inode {
			_ = w.events.Remove(path) // mostly the kernel has done that
		}
	}
}

// forget removes what is known of path and all below it, and returns it.
func (w *Watcher) forget(path string) (gone []string) {
	before, ok := w.known[path]
	if !ok {
		return nil
	}
	if !before.mode.IsDir() {
		delete(w.known, path)
		return []string{path}
	}
	for below, e := range w.known {
		if Within(path, below) {
			gone = append(gone, below)
			delete(w.known, below)
			if e.mode.IsDir() {
				_ = w.events.Remove(below) // mostly the kernel has done that
			}
		}
	}
	return gone
}

// refused explains why a directory is not watched.
func (w *Watcher) refused(dir string, err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return LimitError{"max_user_watches", 1 << 20, fmt.Errorf("%s is one directory too many after %d; ignore leaves some out", dir, len(w.events.WatchList()))}
	}
	return fmt.Errorf("watch %s: %w", dir, err)
}

// LimitError is a limit of the kernel that was reached.
type LimitError struct {
	name  string
	value int // that is enough for most
	cause error
}

func (e LimitError) Error() string {
	return fmt.Sprintf("watch files: the kernel's limit fs.inotify.%s is reached: %v", e.name, e.cause)
}

// Raise is the command that raises it.
func (e LimitError) Raise() string { return fmt.Sprintf("sysctl -w fs.inotify.%s=%d", e.name, e.value) }

func (e LimitError) Unwrap() error { return e.cause }
