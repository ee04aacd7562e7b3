package node

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dhow-project/dhow/runtime/shim/lease"
	"github.com/dhow-project/dhow/stack"
)

// session is a fake dispatch client.
type session struct {
	mu          sync.Mutex
	tasks       []stack.Assignment
	from, until time.Time
	asked       func() // called by Assignments
}

func (s *session) Assignments(string) []stack.Assignment {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.asked != nil {
		s.asked()
	}
	return s.tasks
}
func (s *session) Changed() <-chan struct{}                         { return nil }
func (s *session) Report(context.Context, []stack.TaskReport) error { return nil }
func (s *session) Lease() (from, until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.from, s.until
}

func (s *session) grant(h *fakeClocks) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.from, s.until = h.mono, h.mono.Add(firstLease)
}

func tasks(exclusive ...bool) (list []stack.Assignment) {
	for _, x := range exclusive {
		list = append(list, stack.Assignment{Task: stack.Task{Desired: stack.DesiredRun}, Service: &stack.Service{Exclusive: x}})
	}
	return list
}

// fenceFixture is a fence with what it needs. Its clock begins an hour after boot.
type fenceFixture struct {
	*testing.T
	*fakeClocks
	*session
	cfg   fenceConfig
	f     *fence
	alone bool
}

func newFenceFixture(t *testing.T, alone bool, list []stack.Assignment) *fenceFixture {
	x := &fenceFixture{T: t, fakeClocks: newFakeClocks(), session: &session{tasks: list}, alone: alone}
	x.cfg = fenceConfig{client: x.session, file: filepath.Join(t.TempDir(), "lease"), alone: func() bool { return x.alone }, clock: x.fakeClocks.clock(), log: slog.New(slog.DiscardHandler)}
	x.f = newFence(x.cfg)
	return x
}

// shows checks what the agent is told to do with each task, and the file.
func (x *fenceFixture) shows(what string, end int64, want ...stack.Desired) {
	x.Helper()
	list := x.f.Assignments("n")
	for i, w := range want {
		if got := list[i].Task.Desired; got != w {
			x.Errorf("%s: task %d: %s, want %s", what, i, got, w)
		}
	}
	got, err := lease.Read(x.cfg.file)
	if err != nil && !os.IsNotExist(err) || got != end {
		x.Errorf("%s: the file says %v, %v, want %v", what, time.Duration(got), err, time.Duration(end))
	}
}

func TestWhatIsExclusiveRunsUnderALeaseOnly(t *testing.T) {
	x := newFenceFixture(t, false, tasks(true, false))
	x.shows("no lease yet", 0, stack.DesiredCreate, stack.DesiredRun)
	x.grant(x.fakeClocks)
	end := x.boot + int64(firstLease)
	x.shows("a lease", end, stack.DesiredRun, stack.DesiredRun)
	x.run(firstLease - fenceMargin - time.Millisecond)
	x.shows("almost to its end", end, stack.DesiredRun, stack.DesiredRun)
	x.run(time.Millisecond)
	x.shows("near its end", end, stack.DesiredRemove, stack.DesiredRun)
	x.grant(x.fakeClocks)
	x.shows("again", x.boot+int64(firstLease), stack.DesiredRun, stack.DesiredRun)
	x.sleep(time.Hour)
	x.shows("after a night", end+int64(firstLease-fenceMargin), stack.DesiredRemove, stack.DesiredRun)
	if x.session.tasks[0].Task.Desired != stack.DesiredRun {
		t.Error("the session's own list was changed")
	}
}

func TestWithoutExclusiveTasksNoFileIsKept(t *testing.T) {
	x := newFenceFixture(t, false, tasks(false))
	x.grant(x.fakeClocks)
	x.shows("none", 0, stack.DesiredRun)
	x.session.tasks = tasks(true)
	x.shows("one", x.boot+int64(firstLease), stack.DesiredRun)
}

// A node gives up if it gets no session within one lease of its start.
func TestALeaseThatNeverComes(t *testing.T) {
	x := newFenceFixture(t, false, tasks(true))
	x.shows("at the start", 0, stack.DesiredCreate)
	x.run(firstLease)
	x.shows("later", 0, stack.DesiredRemove)
}

// The next daemon goes on under the lease that the one before has left.
func TestARestartedDaemonInheritsTheLease(t *testing.T) {
	x := newFenceFixture(t, false, tasks(true))
	x.grant(x.fakeClocks)
	end := x.boot + int64(firstLease)
	x.shows("before", end, stack.DesiredRun)
	x.run(time.Second)
	x.session.from, x.session.until = time.Time{}, time.Time{}
	x.f = newFence(x.cfg)
	x.shows("after", end, stack.DesiredRun)
	x.run(firstLease - fenceMargin - time.Second)
	x.shows("no session came", end, stack.DesiredRemove)
	x.f = newFence(x.cfg)
	x.shows("one that begins after the end", end, stack.DesiredCreate)
}

// A solo node's lease never expires, until other nodes can join.
func TestAMachineAlone(t *testing.T) {
	x := newFenceFixture(t, true, tasks(true))
	x.shows("alone", lease.Never, stack.DesiredRun)
	x.run(time.Hour)
	x.shows("for long", lease.Never, stack.DesiredRun)
	x.alone = false // it opens its cluster to others, and goes on as it is
	x.grant(x.fakeClocks)
	end := x.boot + int64(firstLease)
	x.shows("with others", end, stack.DesiredRun)
	x.run(firstLease)
	x.shows("that are gone", end, stack.DesiredRemove)
	x.alone = true
	x.shows("alone again", lease.Never, stack.DesiredRun)
	x.alone = false // its next membership is in another cluster
	x.session.from, x.session.until = time.Time{}, time.Time{}
	x.f = newFence(x.cfg)
	x.shows("in another cluster", x.boot+int64(firstLease), stack.DesiredRun)
}

// A lease covers the assignments sent with it, not earlier ones.
func TestALeaseThatComesWhileTheTasksAreRead(t *testing.T) {
	x := newFenceFixture(t, false, tasks(true))
	reads := 0
	x.session.asked = func() {
		reads++
		if reads == 1 { // the list was read; then it changes, and the lease comes
			defer func() {
				x.session.from, x.session.until = x.mono, x.mono.Add(firstLease)
			}()
			return
		}
		gone := tasks(true)
		gone[0].Task.Desired = stack.DesiredRemove
		x.session.tasks = gone
	}
	x.shows("the new list", x.boot+int64(firstLease), stack.DesiredRemove)
}

func TestALeaseThatCannotBeWrittenDoesNotCount(t *testing.T) {
	x := newFenceFixture(t, false, tasks(true))
	x.cfg.file = filepath.Join(x.cfg.file, "no", "such", "directory")
	x.f = newFence(x.cfg)
	x.grant(x.fakeClocks)
	if got := x.f.Assignments("n")[0].Task.Desired; got == stack.DesiredRun {
		t.Error(got)
	}
}

// run keeps the file at the lease, and tells the agent of its end.
func TestTheFileFollowsTheLease(t *testing.T) { synctest.Test(t, fileFollowsTheLease) }

func fileFollowsTheLease(t *testing.T) {
	x := newFenceFixture(t, false, tasks(true))
	x.cfg.clock = newClock(func() int64 { return time.Now().UnixNano() }, time.Now)
	x.f = newFence(x.cfg)
	now := newFakeClocks()
	x.grant(now)
	x.f.Assignments("n")
	first, err := lease.Read(x.cfg.file)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := make(chan error)
	go func() { done <- x.f.run(ctx) }()
	changed := x.f.Changed()
	now.run(time.Second)
	x.grant(now)
	deadline := time.After(time.Minute)
	for second := first; second == first; {
		select {
		case <-deadline:
			t.Fatal("the file does not follow")
		case <-time.After(10 * time.Millisecond):
		}
		if second, err = lease.Read(x.cfg.file); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case <-changed:
	case <-deadline:
		t.Fatal("the end is not told")
	}
	if got := x.f.Assignments("n")[0].Task.Desired; got != stack.DesiredRemove {
		t.Error(got)
	}
	cancel()
	<-done
}
