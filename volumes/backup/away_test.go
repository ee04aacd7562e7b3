package backup_test

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/volumes"
	"github.com/dhow-project/dhow/volumes/backup"
)

// link is the way to a volume of another node's Service.
type link struct {
	f     *fixture
	limit int64 // bytes after which the connection breaks; 0: never
}

type cutReader struct {
	io.Reader
	left int64
}

func (c *cutReader) Read(p []byte) (int, error) {
	if c.left <= 0 {
		return 0, io.ErrUnexpectedEOF
	}
	n, err := c.Reader.Read(p[:min(int64(len(p)), c.left)])
	c.left -= int64(n)
	return n, err
}

func (l link) over(r io.Reader) io.Reader {
	if l.limit == 0 {
		return r
	}
	return &cutReader{r, l.limit}
}

type saved struct {
	io.Reader
	pipe *io.PipeReader
	done chan struct{}
	warn []string
}

func (s *saved) Warnings() []string { return s.warn }
func (s *saved) Close() error {
	err := s.pipe.Close()
	<-s.done
	return err
}

func (l link) Save(ctx context.Context, mode backup.Mode) (backup.AwayArchive, error) {
	r, w := io.Pipe()
	s := &saved{Reader: l.over(r), pipe: r, done: make(chan struct{})}
	go func() {
		defer close(s.done)
		warn, err := l.f.s.Send(ctx, "db", w, mode)
		s.warn = warn
		w.CloseWithError(err)
	}()
	return s, nil
}

func (l link) Load(ctx context.Context, in backup.Incoming, tree io.Reader) (backup.Result, error) {
	return l.f.s.Receive(ctx, in, l.over(tree))
}

// The volume is on one node, the repository on another: what is saved and comes
// back is the same as with both on one.
func TestVolumeOfAnotherNode(t *testing.T) {
	far, here := setup(t), setup(t)
	one := far.snap()
	spec := volumes.Spec{Name: "db", Driver: "local", Labels: map[string]string{"keep": "1", "com.docker.compose.project": "shop"}}
	b, err := here.s.BackupAway(ctx, link{f: far}, spec, here.repo, "")
	here.ok(err)
	if diff := cmp.Diff([]string{"pause a", "pause b", "unpause b", "unpause a"}, far.users.Log()); diff != "" || len(here.users.Log()) > 0 {
		t.Error(diff, here.users.Log())
	}
	checks, err := here.s.Verify(ctx, here.repo, "db")
	here.ok(err)
	if len(checks) != 1 || checks[0].Error != "" || b.Files == 0 || b.Stored == 0 {
		t.Errorf("%+v %+v", b, checks)
	}

	far.content("two")
	res, err := here.s.RestoreAway(ctx, link{f: far}, here.repo, "db", backup.RestoreOptions{})
	here.ok(err)
	if diff := cmp.Diff(one, far.snap()); diff != "" || res.Backup != b.ID || res.Files != b.Files {
		t.Errorf("%+v %s", res, diff)
	}
	far.running()
	_, err = here.s.RestoreAway(ctx, link{f: far}, here.repo, "db", backup.RestoreOptions{As: "copy"})
	here.ok(err)
	v, err := far.m.Inspect(ctx, "copy")
	far.ok(err)
	if diff := cmp.Diff(map[string]string{"keep": "1"}, v.Labels); diff != "" {
		t.Error(diff)
	}
	if _, err := here.s.RestoreAway(ctx, link{f: far}, here.repo, "db", backup.RestoreOptions{As: "copy"}); !errors.Is(err, runtime.ErrConflict) {
		t.Errorf("into one that exists: %v", err)
	}
	if _, err := here.m.Inspect(ctx, "copy"); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("made on the wrong node: %v", err)
	}
}

// Whatever breaks, wherever: nobody stays quiet, nothing is half there.
func TestVolumeOfAnotherNodeCutOff(t *testing.T) {
	far, here := setup(t), setup(t)
	spec := volumes.Spec{Name: "db", Driver: "local"}
	whole, err := here.s.BackupAway(ctx, link{f: far}, spec, here.repo, "")
	here.ok(err)
	far.content("two")
	two := far.snap()
	at := here.repo + "/volumes/db/" + whole.ID
	fi, err := os.Stat(at + "/data.tar.zst")
	here.ok(err)
	// The last one has all bytes, and is cut where its end should have been told.
	for _, limit := range []int64{1, 100, fi.Size() / 2, fi.Size()} {
		if _, err := here.s.BackupAway(ctx, link{far, limit}, spec, here.repo, ""); err == nil {
			t.Errorf("a backup cut after %d bytes is taken for whole", limit)
		}
		far.running()
		if _, err := here.s.RestoreAway(ctx, link{far, limit}, here.repo, "db", backup.RestoreOptions{}); err == nil {
			t.Errorf("a restore cut after %d bytes is taken for whole", limit)
		}
		far.running()
	}
	list, err := here.s.List(ctx, here.repo, "")
	here.ok(err)
	if len(list) != 1 {
		t.Errorf("%+v", list)
	}

	// A damaged backup is noticed at its end at the latest, and names itself.
	data := at + "/files.jsonl.zst"
	raw, err := os.ReadFile(data)
	here.ok(err)
	raw[len(raw)-5] ^= 1
	here.ok(os.WriteFile(data, raw, 0o600))
	if _, err := here.s.RestoreAway(ctx, link{f: far}, here.repo, "db", backup.RestoreOptions{}); err == nil || !strings.Contains(err.Error(), whole.ID) {
		t.Errorf("a damaged backup: %v", err)
	}
	if diff := cmp.Diff(two, far.snap()); diff != "" {
		t.Error(diff)
	}
	far.running()
}
