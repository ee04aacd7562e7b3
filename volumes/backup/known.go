package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
)

// known remembers which directories held a repository when they were last used
// from this node. One that is empty now is most likely a disk that is not
// mounted, and a new repository there would fill the disk below.
type known struct {
	mu   sync.Mutex
	path string // of the file; a missing one knows nothing
}

// knownFile is its content. Times are of the last use, to the day.
type knownFile struct {
	Repositories map[string]time.Time `json:"repositories"`
}

// fresh is how old a time may get before it is written again.
const fresh = 24 * time.Hour

func (k *known) readLocked() (f knownFile, err error) {
	data, err := os.ReadFile(k.path)
	if err == nil {
		err = json.Unmarshal(data, &f)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if f.Repositories == nil {
		f.Repositories = map[string]time.Time{}
	}
	return f, err
}

// used returns when a repository was last there; zero: never, as far as is known.
func (k *known) used(dir string) time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	f, err := k.readLocked()
	if err != nil {
		return time.Time{} // it is a help, nothing depends on it
	}
	return f.Repositories[dir]
}

// note remembers that a repository is there now.
func (k *known) note(dir string, now time.Time) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	f, _ := k.readLocked() // what cannot be read is written anew
	if now.Sub(f.Repositories[dir]) < fresh {
		return nil
	}
	f.Repositories[dir] = now.UTC().Truncate(time.Second)
	data, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return durable.Replace(k.path, append(data, '\n'), 0o600, true)
}

// directory is the path of a repository in a directory; "" for another kind.
func directory(repo string) string {
	if strings.Contains(repo, "://") {
		u, err := url.Parse(repo)
		if err != nil || u.Scheme != "file" {
			return ""
		}
		repo = u.Path
	}
	return filepath.Clean(repo)
}

// goneError is about a repository that was there and is not.
type goneError struct {
	dir  string
	used time.Time
	kind error
}

func (e *goneError) Error() string {
	text := fmt.Sprintf("repository %s was there on %s and is not now: is its disk mounted?", e.dir, e.used.Format(time.DateOnly))
	if e.kind == runtime.ErrConflict { //nolint:errorlint // the value itself
		dir := "'" + strings.ReplaceAll(e.dir, "'", `'\''`) + "'"
		text += fmt.Sprintf(" If it was moved or removed on purpose, begin a new one: mkdir -p %s && echo '{\"format\":1}' > %s/dhow-repo.json", dir, dir)
	}
	return text
}

func (e *goneError) Unwrap() error { return e.kind }

// openKnown opens a repository and remembers it. One that was there is not made anew.
func (s *Service) openKnown(ctx context.Context, open Opener, repo string, create bool) (Engine, error) {
	dir := directory(repo)
	if dir == "" {
		return open(ctx, repo, create)
	}
	used := s.known.used(dir)
	engine, err := open(ctx, repo, create && used.IsZero())
	if err == nil {
		if err := s.known.note(dir, wallclock.Now()); err != nil {
			s.cfg.Log.Warn("repository not remembered", "repository", dir, "error", err)
		}
		return engine, nil
	}
	if used.IsZero() || !errors.Is(err, runtime.ErrNotFound) {
		return nil, err
	}
	kind := runtime.ErrNotFound
	if create {
		kind = runtime.ErrConflict
	}
	return nil, &goneError{dir, used, kind}
}
