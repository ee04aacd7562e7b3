package volumes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/dhow-project/dhow/runtime"
)

// BusyError says that a container cannot have a volume yet. It passes by itself.
type BusyError struct {
	Volume string
	Why    string          // "is being backed up"
	Free   <-chan struct{} // closed when it is worth another try
}

func (e *BusyError) Error() string {
	return fmt.Sprintf("waits for volume %s, which %s", e.Volume, e.Why)
}

// Unwrap makes it what goes by itself.
func (e *BusyError) Unwrap() []error { return []error{runtime.ErrBusy, runtime.ErrUnavailable} }

// still is a volume that nobody may begin to use.
type still struct {
	free chan struct{}
	n    int // who asked for it
}

// Still keeps a volume as it is: until release is called, containers cannot
// start on it, and what would let its containers write is refused by Act. The
// users that it returns are all; those that run are the caller's to quiet. It
// waits for what has been let through before.
func (m *Manager) Still(ctx context.Context, name string) (users []string, release func(), err error) {
	m.mu.Lock()
	e := m.vols[name]
	if e == nil {
		m.mu.Unlock()
		return nil, func() {}, fmt.Errorf("volume %s: %w", name, runtime.ErrNotFound)
	}
	if e.still == nil {
		e.still = &still{free: make(chan struct{})}
	}
	s := e.still
	s.n++
	m.mu.Unlock()
	release = sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		s.n--
		if s.n == 0 {
			close(s.free)
			e.still = nil
		}
	})
	for {
		m.mu.Lock()
		users = slices.Sorted(maps.Keys(e.users))
		acted := m.actedLocked(users)
		m.mu.Unlock()
		if acted == nil {
			return users, release, nil
		}
		select {
		case <-acted:
		case <-ctx.Done():
			release()
			return nil, func() {}, ctx.Err()
		}
	}
}

// actedLocked is nil when nobody acts on any of the users.
func (m *Manager) actedLocked(users []string) <-chan struct{} {
	for _, u := range users {
		if a := m.acts[u]; a != nil {
			return a.over
		}
	}
	return nil
}

// act is what goes on with one container that may let it write.
type act struct {
	n    int
	over chan struct{}
}

// Act begins something that may let a container write: to signal, to thaw, to
// copy into it. It is refused with a *BusyError while one of its volumes is
// kept still, and keeps them from becoming so until done is called. names are
// volumes that the container has not had yet.
func (m *Manager) Act(user string, names ...string) (done func(), err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range names {
		if err := m.vols[name].busyLocked(); err != nil {
			return func() {}, err
		}
	}
	if r := m.users[user]; r != nil {
		for _, u := range r.Uses {
			if err := m.vols[u.Volume].busyLocked(); err != nil {
				return func() {}, err
			}
		}
	}
	a := m.acts[user]
	if a == nil {
		a = &act{over: make(chan struct{})}
		m.acts[user] = a
	}
	a.n++
	return sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		a.n--
		if a.n == 0 {
			close(a.over)
			delete(m.acts, user)
		}
	}), nil
}

// busyLocked returns a *BusyError while the volume is kept still; e may be nil.
func (e *entry) busyLocked() error {
	if e == nil || e.still == nil {
		return nil
	}
	why := "is being backed up"
	if e.busy != "" {
		why = e.busy
	}
	return &BusyError{Volume: e.v.Name, Why: why, Free: e.still.free}
}

// Patiently repeats do as long as what it needs is busy. onWait is called once,
// before the first wait.
func Patiently(ctx context.Context, onWait func(*BusyError), do func() error) error {
	for waited := false; ; waited = true {
		err := do()
		var busy *BusyError
		if !errors.As(err, &busy) {
			return err
		}
		if !waited {
			onWait(busy)
		}
		select {
		case <-busy.Free:
		case <-ctx.Done():
			return err
		}
	}
}
