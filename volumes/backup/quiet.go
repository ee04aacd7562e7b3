package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dhow-project/dhow/internal/durable"
	"github.com/dhow-project/dhow/runtime"
)

// resumeTimeout bounds what is done for one container after the caller has gone.
const resumeTimeout = 2 * time.Minute

// journal keeps a file per operation that has quieted containers. It is on the
// disk before the first one is touched and goes when all are resumed.
type journal struct{ dir string }

type quieted struct {
	Volume string   `json:"volume"`
	Mode   Mode     `json:"mode"`
	IDs    []string `json:"ids"`
}

func (j journal) write(q quieted) (path string, err error) {
	if err := os.MkdirAll(j.dir, 0o700); err != nil {
		return "", err
	}
	data, err := json.Marshal(q)
	if err != nil {
		return "", err
	}
	f, err := os.CreateTemp(j.dir, ".new-*")
	if err != nil {
		return "", err
	}
	path = filepath.Join(j.dir, strings.TrimPrefix(filepath.Base(f.Name()), ".new-")+".json")
	if err := errors.Join(f.Close(), os.Remove(f.Name())); err != nil {
		return "", err
	}
	return path, durable.Replace(path, data, 0o600, true)
}

// quiet pauses or stops the containers that use a volume and run, when no other
// operation has them quiet any more, and keeps others from starting. The
// function that it returns is never nil, undoes all of that, also after the
// context has ended, and may be called again.
func (s *Service) quiet(ctx context.Context, volume string, mode Mode) (resume func() error, err error) {
	nothing := func() error { return nil }
	if mode == Live {
		return nothing, nil
	}
	s.quieted.RLock()
	if s.life.Err() != nil {
		s.quieted.RUnlock()
		return nothing, fmt.Errorf("the daemon is going down: %w", runtime.ErrUnavailable)
	}
	wake, err := s.quietUsers(ctx, volume, mode)
	return sync.OnceValue(func() error {
		defer s.quieted.RUnlock()
		return wake()
	}), err
}

func (s *Service) quietUsers(ctx context.Context, volume string, mode Mode) (resume func() error, err error) {
	users, open, done, err := s.shut(ctx, volume)
	resume = sync.OnceValue(func() error { open(); done(); return nil })
	if err != nil || len(users) == 0 {
		return resume, err
	}
	if s.cfg.Users == nil {
		return resume, fmt.Errorf("its users cannot be reached to %s them: %w", mode, runtime.ErrConflict)
	}
	q := quieted{Volume: volume, Mode: mode}
	for _, id := range users {
		running, err := s.cfg.Users.Running(ctx, id)
		if err != nil {
			return resume, err
		}
		if running {
			q.IDs = append(q.IDs, id)
		}
	}
	if len(q.IDs) == 0 {
		return resume, nil
	}
	path, err := s.journal.write(q)
	if err != nil {
		return resume, fmt.Errorf("journal: %w", err)
	}
	resume = sync.OnceValue(func() error {
		defer done()
		open() // who was stopped needs the volume to start
		return s.resume(context.WithoutCancel(ctx), path, q)
	})
	for _, id := range q.IDs {
		if err := s.still(ctx, id, mode); err != nil {
			return resume, err
		}
	}
	return resume, nil
}

// shut takes the turns of a volume's users and keeps it still. The turns come
// first: whoever has one of them quiet may have to start it before it is over.
// open ends the one, done the other.
func (s *Service) shut(ctx context.Context, volume string) (users []string, open, done func(), err error) {
	for {
		before := s.cfg.Volumes.Users(volume)
		if done, err = s.turns.take(ctx, before); err != nil {
			return nil, func() {}, done, err
		}
		users, open, err = s.cfg.Volumes.Still(ctx, volume)
		if err != nil || !slices.ContainsFunc(users, func(id string) bool { return !slices.Contains(before, id) }) {
			return users, open, done, err
		}
		open() // somebody came in between
		done()
	}
}

func (s *Service) still(ctx context.Context, id string, mode Mode) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if mode == Stop {
		return s.cfg.Users.Stop(ctx, id)
	}
	return s.cfg.Users.Pause(ctx, id)
}

// resume brings all containers of q back, in reverse order; one that fails
// does not keep the others waiting, and keeps its entry in the journal.
func (s *Service) resume(ctx context.Context, path string, q quieted) error {
	var errs []error
	for i := len(q.IDs) - 1; i >= 0; i-- {
		if err := s.resumeOne(ctx, q.IDs[i], q.Mode); err != nil {
			errs = append(errs, err)
		}
	}
	if len(errs) == 0 {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// resumeOne tries again what fails, as nobody else would before the daemon's
// next start.
func (s *Service) resumeOne(ctx context.Context, id string, mode Mode) error {
	ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	do := s.cfg.Users.Unpause
	if mode == Stop {
		do = s.cfg.Users.Start
	}
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		err := do(ctx, id)
		if err == nil || errors.Is(err, runtime.ErrInvalid) || errors.Is(err, runtime.ErrConflict) {
			return err
		}
		s.cfg.Log.Warn("a container is not resumed yet", "container", id, "error", err, "retry", pause)
		select {
		case <-time.After(pause):
		case <-s.life.Done(): // the next daemon does it
			return err
		case <-ctx.Done():
			return err
		}
	}
}

// Interrupted is what had quieted containers when the daemon died.
type Interrupted struct {
	s    *Service
	ops  []interrupted
	done func() // ends the containers' turns
}

type interrupted struct {
	path string // of its entry in the journal
	quieted
}

// Interrupted reads the journal that a dead daemon left. Call it before new
// backups can begin: their entries are not to be taken for old ones, and those
// of the same containers wait until they have been resumed. Entries that cannot
// be read are the error; the others are returned all the same.
func (s *Service) Interrupted() (Interrupted, error) {
	left := Interrupted{s: s, done: func() {}}
	entries, err := os.ReadDir(s.journal.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return left, nil
	}
	if err != nil {
		return left, fmt.Errorf("backup journal: %w", err)
	}
	var errs []error
	var ids []string
	for _, e := range entries {
		op := interrupted{path: filepath.Join(s.journal.dir, e.Name())}
		if filepath.Ext(op.path) != ".json" {
			os.Remove(op.path) // was never whole
			continue
		}
		data, err := os.ReadFile(op.path)
		if err == nil {
			err = json.Unmarshal(data, &op.quieted)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("backup journal %s (look for paused and stopped containers, then remove it): %w", op.path, err))
			continue
		}
		left.ops = append(left.ops, op)
		ids = append(ids, op.IDs...)
	}
	left.done, err = s.turns.take(context.Background(), ids) // nobody else is there yet
	return left, errors.Join(append(errs, err)...)
}

// Resume brings the containers back, once they can be reached. Call it once.
func (i Interrupted) Resume(ctx context.Context) error {
	defer i.done()
	if len(i.ops) > 0 && i.s.cfg.Users == nil {
		return errors.New("resume containers of interrupted backups: containers cannot be reached")
	}
	var errs []error
	for _, op := range i.ops {
		i.s.cfg.Log.Info("resuming containers of an interrupted backup", "volume", op.Volume, "mode", string(op.Mode), "containers", op.IDs)
		errs = append(errs, i.s.resume(ctx, op.path, op.quieted))
	}
	return errors.Join(errs...)
}
