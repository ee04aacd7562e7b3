package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/readiness"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// recording is a daemon that replays statuses. Revision 2 of its stack changes
// the service db, and revision 3 changes web.
type recording struct {
	statuses []api.StackStatus
	end      error // of the watch; nil: it stays open
}

func (r recording) WatchStack(ctx context.Context, _ string, each func(api.StackStatus) error) error {
	for _, st := range r.statuses {
		if err := each(st); err != nil {
			return err
		}
	}
	if r.end == nil {
		<-ctx.Done()
	}
	return cmp.Or(r.end, ctx.Err())
}

func (recording) History(context.Context, string) ([]api.Revision, error) {
	recreate := func(name string) []plan.Step {
		return []plan.Step{{Kind: plan.Service, Action: plan.Recreate, Name: name}}
	}
	return []api.Revision{{Number: 3, Changes: recreate("web")}, {Number: 2, Changes: recreate("db")}, {Number: 1}}, nil
}

func (recording) Logs(_ context.Context, id string, _ runtime.LogOptions, _ bool, stdout, _ io.Writer) error {
	_, err := fmt.Fprintf(stdout, "log of %s\r\n", id)
	return err
}

// parse reads a status such as "running revision=2".
func parse(text string) api.StackStatus {
	state, extra, _ := strings.Cut(text, " ")
	states := map[string]stack.TaskState{"created": stack.TaskReady, "running": stack.TaskRunning, "crashed": stack.TaskFailed}
	st := api.StackStatus{
		Index: 5, Revision: 1, Removing: extra == "removing",
		Services: []api.ServiceStatus{{Name: "web", Desired: stack.DesiredRun, Wanted: 1}},
		Tasks:    []stack.Task{{Service: "web", Desired: stack.DesiredRun, Status: stack.TaskStatus{State: states[state], ContainerID: state, ExitCode: 3}}},
	}
	fmt.Sscanf(extra, "index=%d", &st.Index)
	fmt.Sscanf(extra, "revision=%d", &st.Revision)
	if u, ok := map[string]stack.UpdateState{"updating": stack.Updating, "rolled-back": stack.RollbackCompleted}[extra]; ok {
		st.Services[0].Update = &stack.UpdateStatus{State: u, Message: "bad"}
	}
	return st
}

func TestWait(t *testing.T) {
	gone := &client.Error{Status: 404}
	for _, tc := range []struct {
		name, statuses string
		end            error
		goal           api.Goal
		keepGoing      bool
		timeout        time.Duration
		want           string // progress, then the result
	}{
		{name: "only changes are progress", statuses: "created, created, running", want: "starting, running, <nil>"},
		{name: "stale status", statuses: "crashed index=4, running", want: "running, <nil>"},
		{name: "time alone settles", statuses: "running", goal: api.GoalHealthy, want: "waiting, healthy, <nil>"},
		{name: "failure", statuses: "crashed", want: "failed, log of crashed, service web: ended with exit code 3"},
		{name: "failure is tolerated", statuses: "crashed", keepGoing: true, want: "failed, <nil>"},
		{name: "output outlives a rollback", statuses: "crashed updating, running rolled-back",
			want: "updating 0/1, failed, log of crashed, service web: the update failed and was rolled back: bad"},
		{name: "unrelated revision", statuses: "running revision=2", want: "running, <nil>"},
		{name: "superseded", statuses: "running revision=3", want: "superseded by revision 3 of stack shop, which changes web"},
		{name: "superseded is noted once", statuses: "created revision=3, running revision=3", keepGoing: true, want: "note 3, starting, running, <nil>"},
		{name: "recreated", statuses: "created revision=2, running", want: "starting, stack shop was taken down and brought up again meanwhile"},
		{name: "taken down", statuses: "running removing", want: "stack shop was taken down meanwhile"},
		{name: "removed", statuses: "created", end: gone, want: "starting, stack shop was removed meanwhile"},
		{name: "gone", statuses: "running removing", end: gone, goal: api.GoalGone, want: "removing, removed, <nil>"},
		{name: "a lost daemon is no removal", statuses: "running removing", end: &client.Cut{}, goal: api.GoalGone, want: "removing, the daemon ended before it had answered"},
		{name: "timeout", statuses: "created", timeout: time.Second, want: "starting, context deadline exceeded: web: starting"},
		{name: "unknown goal", statuses: "running", goal: "happy", want: `wait for stack shop: unknown goal "happy"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			d := recording{end: tc.end}
			for text := range strings.SplitSeq(tc.statuses, ", ") {
				d.statuses = append(d.statuses, parse(text))
			}
			ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(tc.timeout, time.Minute))
			defer cancel()
			var seen []string
			err := Wait(ctx, d, Options{
				Stack: "shop", Index: 5, Revision: 1, KeepGoing: tc.keepGoing,
				Target:       readiness.Target{Goal: cmp.Or(tc.goal, api.GoalRunning), Services: []string{"web"}, Updates: readiness.Updates{"web": {}}},
				OnProgress:   func(r api.Readiness) { seen = append(seen, r.Services[0].Status) },
				OnSuperseded: func(by *SupersededError) { seen = append(seen, fmt.Sprint("note ", by.Revision)) },
			})
			if failed, ok := errors.AsType[*FailedError](err); ok {
				seen = append(seen, failed.Output.Lines...)
			}
			if got := strings.Join(append(seen, fmt.Sprint(err)), ", "); got != tc.want {
				t.Errorf("got  %s\nwant %s", got, tc.want)
			}
		})
	}
}

func TestWaitUntilTheStackIsGone(t *testing.T) {
	up, removing, empty := parse("running"), parse("running removing"), api.StackStatus{}
	for name, tc := range map[string]struct {
		statuses          []api.StackStatus
		await, superseded bool
	}{
		"before the removal":            {[]api.StackStatus{up, up, removing}, true, false},
		"removal is undone":             {[]api.StackStatus{empty, removing, up}, true, true},
		"own removal is already undone": {[]api.StackStatus{up}, false, true},
	} {
		opt := Options{Stack: "shop", Target: readiness.Target{Goal: api.GoalGone}, AwaitRemoval: tc.await}
		err := Wait(t.Context(), recording{tc.statuses, &client.Error{Status: 404}}, opt)
		if (err != nil) != tc.superseded {
			t.Errorf("%s: %v", name, err)
		}
	}
}
