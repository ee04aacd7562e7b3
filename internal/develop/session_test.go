package develop

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// world is a daemon with containers, and the tree that a session watches.
type world struct {
	*testing.T
	dir        string
	changes    chan []string
	containers chan []Container

	mu     sync.Mutex
	cond   *sync.Cond
	files  map[string]string // by "container path"
	did    []string          // restarts, execs, builds
	looked []string          // files that were compared, by "container path"
	down   map[string]error  // containers that take nothing, and why
	turned int               // copies that they did not take
	said   []string
	builds chan error // what builds come to, when they are to wait
}

func (w *world) Known() []string {
	var out []string
	_ = filepath.WalkDir(w.dir, func(p string, _ fs.DirEntry, _ error) error { out = append(out, p); return nil })
	return out
}

func (w *world) Next(ctx context.Context) ([]string, error) {
	select {
	case c := <-w.changes:
		return c, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

var errAway = errors.New("the node does not answer")

func (w *world) Copy(_ context.Context, id string, archive io.Reader) error {
	time.Sleep(time.Millisecond) // as any request takes its time
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.cond.Broadcast()
	if err := w.down[id]; err != nil {
		w.turned++
		return err
	}
	for tr := tar.NewReader(archive); ; {
		h, err := tr.Next()
		if err != nil {
			return nil
		}
		data, _ := io.ReadAll(tr)
		if h.Typeflag == runtime.ArchiveRemoved {
			delete(w.files, id+" /"+h.Name)
		} else {
			w.files[id+" /"+h.Name] = string(data)
		}
	}
}

func (w *world) Read(_ context.Context, id, path string) (io.ReadCloser, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	data, ok := w.files[id+" "+path]
	if !ok {
		return nil, fs.ErrNotExist
	}
	var b bytes.Buffer
	tw := tar.NewWriter(&b)
	_ = tw.WriteHeader(&tar.Header{Name: "x", Size: int64(len(data)), Typeflag: tar.TypeReg})
	_, _ = tw.Write([]byte(data))
	return compared{&b, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.looked = append(w.looked, id+" "+path)
		w.cond.Broadcast()
	}}, nil
}

// compared is a container's file; who closes it has compared it with the one here.
type compared struct {
	io.Reader
	then func()
}

func (c compared) Close() error { c.then(); return nil }

func (w *world) say(service, text string) {
	w.Logf("%s: %s", service, text)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.said = append(w.said, service+": "+text)
}

func (w *world) note(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.did = append(w.did, what)
	w.cond.Broadcast()
}

func (w *world) Restart(_ context.Context, id string) error { w.note("restart " + id); return nil }

func (w *world) Restarted(_ context.Context, service string) error {
	w.note("restarted " + service)
	return nil
}

func (w *world) Exec(_ context.Context, id string, h *stack.Hook) error {
	w.note("exec " + h.Command[0] + " " + id)
	return nil
}

func (w *world) Rebuild(_ context.Context, services []string) error {
	w.note("build " + strings.Join(services, " "))
	if w.builds != nil {
		return <-w.builds
	}
	return nil
}

func (w *world) Gone(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// save writes files and tells the session, as one change.
func (w *world) save(names ...string) {
	w.Helper()
	var paths []string
	for _, name := range names {
		name, text, written := strings.Cut(name, "=")
		p := filepath.Join(w.dir, name)
		paths = append(paths, p)
		if !written {
			_ = os.Remove(p)
		} else if err := os.WriteFile(p, []byte(text), 0o600); err != nil {
			w.Fatal(err)
		}
	}
	w.changes <- paths
}

// until waits for what the daemon has done and its containers hold.
func (w *world) until(what string, ok func() bool) {
	w.Helper()
	late := time.AfterFunc(20*time.Second, w.cond.Broadcast)
	defer late.Stop()
	begun := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for !ok() {
		if time.Since(begun) > 19*time.Second {
			w.Fatalf("%s: files %v, did %v", what, w.files, w.did)
		}
		w.cond.Wait()
	}
}

func (w *world) has(want string, in ...string) func() bool {
	return func() bool {
		return !slices.ContainsFunc(in, func(file string) bool { return w.files[file] != want })
	}
}

func running(ids ...string) (out []Container) {
	for _, id := range ids {
		out = append(out, Container{ID: id, Service: strings.TrimRight(id, "0123456789"), Running: true})
	}
	return out
}

func newWorld(t *testing.T, rules ...stack.Watch) *world {
	w := &world{T: t, dir: t.TempDir(), changes: make(chan []string), containers: make(chan []Container), files: map[string]string{}, down: map[string]error{}}
	w.cond = sync.NewCond(&w.mu)
	for i := range rules {
		rules[i].Path = filepath.Join(w.dir, rules[i].Path)
	}
	return w
}

func (w *world) run(rules ...stack.Watch) {
	prepared, err := NewRules([]Service{{Name: "web", Watch: rules}})
	if err != nil {
		w.Fatal(err)
	}
	s := &Session{Rules: prepared, Tree: w, Daemon: w, Containers: w.containers, Say: w.say, Name: filepath.Base}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	w.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			w.Error(err)
		}
	})
}

// TestEveryContainerHasWhatChanged: those that come later, and those that took nothing for a while.
func TestEveryContainerHasWhatChanged(t *testing.T) {
	rules := []stack.Watch{{Path: "", Action: stack.WatchSync, Target: "/s"}}
	w := newWorld(t, rules...)
	w.run(rules...)
	w.containers <- running("web1", "web2", "db1")
	w.save("a=1", "b=1")
	w.until("both have both", w.has("1", "web1 /s/a", "web1 /s/b", "web2 /s/a"))
	w.mu.Lock()
	w.down["web2"] = errAway
	w.mu.Unlock()
	w.save("a=2", "b")
	w.until("the other one is not held up", w.has("2", "web1 /s/a"))
	w.containers <- running("web1", "web2", "web3")
	w.until("a new one gets what changed", w.has("2", "web3 /s/a"))
	w.mu.Lock()
	w.down["web2"] = nil
	w.mu.Unlock()
	w.until("it is offered again", w.has("2", "web2 /s/a"))
	w.until("what is gone here is gone there", w.has("", "web1 /s/b", "web2 /s/b", "web3 /s/b"))
	w.until("others get nothing", w.has("", "db1 /s/a"))
}

// TestGoneContainerIsLeftInPeace: between its end and the list without it nobody
// asks for it all the time.
func TestGoneContainerIsLeftInPeace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules := []stack.Watch{{Path: "", Action: stack.WatchSync, Target: "/s"}}
		w := newWorld(t, rules...)
		w.down["web1"] = fs.ErrNotExist
		w.run(rules...)
		w.containers <- running("web1")
		w.save("a=1")
		time.Sleep(time.Second)
		w.containers <- nil
		w.mu.Lock()
		if w.turned == 0 || w.turned > 10 {
			t.Errorf("asked for %d times in a second", w.turned)
		}
		if len(w.said) > 0 {
			t.Errorf("people are told %v", w.said)
		}
		w.mu.Unlock()
	})
}

func TestInitialSync(t *testing.T) {
	rules := []stack.Watch{{Path: "", Action: stack.WatchSyncRestart, Target: "/s", Initial: true}}
	w := newWorld(t, rules...)
	if err := os.WriteFile(filepath.Join(w.dir, "a"), []byte("1"), 0o600); err != nil {
		t.Fatal(err)
	}
	w.run(rules...)
	w.containers <- running("web1")
	w.until("there from the start", w.has("1", "web1 /s/a"))
	w.save("b=1")
	w.until("restarted for the change alone", func() bool { return slices.Equal(w.did, []string{"restart web1", "restarted web"}) })
}

// TestNewContainerIsNotRestartedForNothing: its image may be built from what changed.
func TestNewContainerIsNotRestartedForNothing(t *testing.T) {
	rules := []stack.Watch{{Path: "", Action: stack.WatchSyncRestart, Target: "/s"}}
	w := newWorld(t, rules...)
	w.run(rules...)
	w.containers <- running("web1")
	w.save("a=1")
	w.until("restarted", func() bool { return len(w.did) == 2 })
	w.mu.Lock()
	w.files["web2 /s/a"] = "1"
	w.mu.Unlock()
	w.containers <- running("web2", "web3")
	w.until("only the one without", func() bool {
		return slices.Contains(w.did, "restart web3") && slices.Contains(w.looked, "web2 /s/a")
	})
	w.save("a=2")
	w.until("and both for the next change", func() bool { return len(w.did) >= 6 })
	slices.Sort(w.did)
	if !slices.Equal(w.did, []string{"restart web1", "restart web2", "restart web3", "restart web3", "restarted web", "restarted web"}) {
		t.Error(w.did)
	}
}

func TestChangesDuringABuildAreBuilt(t *testing.T) {
	rules := []stack.Watch{{Path: "src", Action: stack.WatchRebuild}, {Path: "conf", Action: stack.WatchSyncExec, Target: "/conf", Exec: &stack.Hook{Command: []string{"reload"}}}}
	w := newWorld(t, rules...)
	w.builds = make(chan error)
	w.run(rules...)
	w.containers <- running("web1")
	w.save("src=1")
	w.until("built", func() bool { return len(w.did) == 1 })
	w.save("src=2")
	w.save("src=3")
	w.save("conf=1")
	w.until("files go on meanwhile", func() bool { return slices.Contains(w.did, "exec reload web1") })
	w.builds <- fmt.Errorf("exit code 1")
	w.until("once more, after a failure too", func() bool { return len(w.did) == 3 })
	w.builds <- nil
	w.save("conf=2")
	w.until("and no more", func() bool { return len(w.did) == 4 })
	if want := []string{"build web", "exec reload web1", "build web", "exec reload web1"}; !slices.Equal(w.did, want) {
		t.Error(w.did)
	}
}

// TestPackedFileMayChangeMeanwhile: an archive is whole whatever happens to the files.
func TestPackedFileMayChangeMeanwhile(t *testing.T) {
	dir := t.TempDir()
	large := filepath.Join(dir, "large")
	if err := os.WriteFile(large, make([]byte, maxBuffered+10), 0o600); err != nil {
		t.Fatal(err)
	}
	r, w := io.Pipe()
	go func() {
		w.CloseWithError(Pack(w, []File{{large, "/large"}, {filepath.Join(dir, "gone"), "/gone"}, {dir, "/dir"}}, func(err error) { t.Error(err) }))
	}()
	var names []string
	tr := tar.NewReader(r)
	for {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, h.Name)
		if h.Name == "large" {
			if err := os.Truncate(large, maxBuffered); err != nil {
				t.Fatal(err)
			}
			if n, err := io.Copy(io.Discard, tr); n != maxBuffered+10 || err != nil {
				t.Errorf("%d bytes, %v", n, err)
			}
		}
	}
	if !slices.Equal(names, []string{"gone", "large"}) {
		t.Error(names)
	}
}
