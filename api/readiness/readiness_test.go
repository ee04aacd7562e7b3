package readiness

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/stack"
)

var start = time.Unix(1_000_000, 0)

type (
	status = stack.TaskStatus
	edit   func(*api.StackStatus)
)

var (
	created   = status{State: stack.TaskReady, ContainerID: "c"}
	running   = status{State: stack.TaskRunning, ContainerID: "c", Time: start}
	probing   = status{State: stack.TaskRunning, ContainerID: "c", Health: "starting"}
	healthy   = status{State: stack.TaskRunning, ContainerID: "c", Health: "healthy"}
	unhealthy = status{State: stack.TaskRunning, ContainerID: "c", Health: "unhealthy"}
	frozen    = status{State: stack.TaskRunning, ContainerID: "c", Paused: true}
	completed = status{State: stack.TaskCompleted, ContainerID: "c"}
	crashed   = status{State: stack.TaskFailed, ContainerID: "c", ExitCode: 3}
	looping   = status{State: stack.TaskReady, ContainerID: "c", ExitCode: 3, RestartCount: crashLimit}
	unstarted = status{State: stack.TaskFailed, NotStarted: true, Message: "no image"}
	noRoom    = status{State: stack.TaskPending, Message: stack.NoNodeFits}
)

// web returns a stack whose only service has one task for each status.
func web(tasks ...status) api.StackStatus {
	st := api.StackStatus{Services: []api.ServiceStatus{{Name: "web", Desired: stack.DesiredRun, Wanted: len(tasks), Version: 2}}}
	for i, s := range tasks {
		st.Tasks = append(st.Tasks, stack.Task{ID: fmt.Sprint(i), Service: "web", Node: "n", Version: 2, Desired: stack.DesiredRun, Status: s})
	}
	return st
}

func with(st api.StackStatus, edits ...edit) api.StackStatus {
	for _, e := range edits {
		e(&st)
	}
	return st
}

func several(st *api.StackStatus)    { st.Several = true }
func removing(st *api.StackStatus)   { st.Removing = true }
func stopped(st *api.StackStatus)    { st.Services[0].Desired = stack.DesiredStop }
func dropped(st *api.StackStatus)    { st.Services[0].Desired = stack.DesiredRemove }
func leaving(st *api.StackStatus)    { st.Services[0].Removing = true }
func draining(st *api.StackStatus)   { st.Services[0].Moving = 1 }
func outdated(st *api.StackStatus)   { st.Tasks[0].Version = 1 }
func restarting(st *api.StackStatus) { st.Tasks[0].Wanted = 1 }
func retrying(st *api.StackStatus)   { st.Tasks[0].Retry = 1 }
func surplus(st *api.StackStatus) {
	st.Tasks[0].Desired, st.Services[0].Wanted = stack.DesiredRemove, 1
}
func down(st *api.StackStatus) {
	st.Nodes = map[string]api.StackNode{"n": {Hostname: "n1", Down: true}}
}

func update(state stack.UpdateState, message string) edit {
	return func(st *api.StackStatus) { st.Services[0].Update = &stack.UpdateStatus{State: state, Message: message} }
}

func describe(r api.Readiness) string {
	var parts []string
	for _, s := range r.Services {
		parts = append(parts, strings.TrimSuffix(fmt.Sprintf("%s: %s: %s", s.Phase, s.Status, s.Detail), ": "))
	}
	return strings.Join(parts, "; ")
}

func TestJudge(t *testing.T) {
	to := func(g api.Goal) Target { return Target{Goal: g} }
	run, serve := to(api.GoalRunning), to(api.GoalHealthy)
	updating := func(rule *stack.UpdateRule) Target {
		return Target{Goal: api.GoalHealthy, Updates: Updates{"web": rule}}
	}
	for _, tc := range []struct {
		name   string
		target Target
		status api.StackStatus
		want   string // "A, then B": B follows after settleTime
	}{
		{"creating", to(api.GoalCreated), web(created, status{}), "waiting: creating 1/2"},
		{"created", to(api.GoalCreated), with(web(created), stopped), "ready: created"},
		{"starting", run, web(created), "waiting: starting"},
		{"partly running", run, web(running, created), "waiting: running 1/2"},
		{"running ignores health", run, web(unhealthy), "ready: running"},
		{"no replicas", serve, web(), "ready: scaled to 0"},
		{"job", serve, web(completed), "ready: completed"},
		{"health check pending", serve, web(healthy, probing), "waiting: waiting 1/2"},
		{"healthy", serve, web(healthy, healthy), "ready: healthy 2/2"},
		{"no health check", serve, web(running), "waiting: waiting, then ready: healthy"},
		{"unhealthy", serve, web(unhealthy), "failed: failed: its container is unhealthy"},
		{"crash", run, web(crashed), "failed: failed: ended with exit code 3"},
		{"crash loop", serve, web(looping), "failed: failed: restarted 3 times, last exit code 3"},
		{"status predates a restart", run, with(web(crashed), restarting), "waiting: starting"},
		{"old version", run, with(web(running), outdated), "waiting: starting"},
		{"old version is held", run, with(web(running), outdated, update(stack.UpdateHeld, "")), "ready: running"},
		{"scaling down", run, with(web(running, running), surplus), "waiting: running"},
		{"drain", run, with(web(running), draining), "waiting: running"},
		{"node down", run, with(web(running), down), "waiting: starting: node n1 is down"},

		{"start fails on the only node", run, web(unstarted), "failed: failed: no image"},
		{"start fails without a retry", run, with(web(unstarted), several), "waiting: starting: no image, then failed: failed: no image"},
		{"start is retried elsewhere", run, with(web(unstarted), several, retrying), "waiting: starting: no image"},
		{"no room on the only node", run, web(noRoom), "waiting: starting: no node fits, then failed: failed: no node fits"},
		{"no room in a cluster", run, with(web(noRoom), several), "waiting: starting: no node fits"},
		{"room is being freed", run, with(web(running, noRoom), surplus), "waiting: starting: no node fits"},

		{"stopping", to(api.GoalStopped), with(web(running), stopped, outdated), "waiting: stopping"},
		{"stop ignores a lost node", to(api.GoalStopped), with(web(running), stopped, down), "ready: stopped"},
		{"pausing", to(api.GoalPaused), web(frozen, running), "waiting: pausing"},
		{"paused", to(api.GoalPaused), web(frozen), "ready: paused"},
		{"unpausing", to(api.GoalUnpaused), web(frozen), "waiting: paused"},
		{"removing", to(api.GoalRemoved), web(completed), "waiting: removing"},
		{"removed", to(api.GoalRemoved), web(status{State: stack.TaskRemoved}), "ready: removed"},
		{"not gone", to(api.GoalGone), web(), "waiting: removing"},

		{"stopped by another request", run, with(web(running), stopped), "failed: was stopped meanwhile"},
		{"started by another request", to(api.GoalStopped), web(running), "failed: was started meanwhile"},
		{"idle is allowed", Target{Goal: api.GoalRunning, AllowIdle: true}, with(web(created), stopped), "ready: stopped"},
		{"another service", Target{Goal: api.GoalRunning, Services: []string{"db"}}, web(crashed), ""},
		{"orphan", Target{Goal: api.GoalRunning, Services: []string{"db"}}, with(web(running), dropped), "waiting: removing"},
		{"orphan without containers", run, with(web(), dropped, leaving), ""},
		{"orphan of an older leader", run, with(web(running), dropped), "waiting: removing"},
		{"containers were removed", run, with(web(), dropped), "failed: was removed meanwhile"},
		{"removed containers are allowed", Target{Goal: api.GoalRunning, AllowIdle: true}, with(web(), dropped), "ready: removed"},

		{"update is monitored", updating(&stack.UpdateRule{Monitor: 1}), with(web(healthy), update(stack.Updating, "")), "waiting: updating 0/1"},
		{"managers judge a failure", updating(&stack.UpdateRule{}), with(web(crashed), update(stack.Updating, "")), "waiting: updating 0/1: ended with exit code 3"},
		{"failure without update_config", updating(nil), with(web(crashed), update(stack.Updating, "")), "failed: failed: ended with exit code 3"},
		{"rolling back", updating(nil), with(web(healthy), update(stack.RollbackStarted, "x")), "waiting: rolling back: x"},
		{"rolled back", updating(nil), with(web(healthy), update(stack.RollbackCompleted, "x")), "failed: failed: the update failed and was rolled back: x"},
		{"an earlier rollback", serve, with(web(healthy), update(stack.RollbackCompleted, "x")), "ready: healthy"},
		{"rollback paused", updating(nil), with(web(healthy), update(stack.RollbackPaused, "x")), "failed: failed: the update failed, and so does its rollback: x"},
		{"update paused", updating(&stack.UpdateRule{}), with(web(created), update(stack.UpdatePaused, "x")), "failed: failed: the update is paused, 0 of 1 tasks are new: x"},
		{"update may resume", updating(nil), with(web(created), update(stack.UpdatePaused, "x")), "waiting: starting"},
	} {
		first := Judge(tc.status, tc.target, nil, start)
		later := Judge(tc.status, tc.target, first.Timers, start.Add(settleTime))
		got, recheck := describe(first.Readiness()), time.Duration(0)
		if then := describe(later.Readiness()); then != got {
			got, recheck = got+", then "+then, settleTime
		}
		if got != tc.want || first.Recheck != recheck || later.Recheck != 0 {
			t.Errorf("%s: got %q, want %q; rechecks after %s and %s", tc.name, got, tc.want, first.Recheck, later.Recheck)
		}
	}
}

func TestARestartResetsTheTimer(t *testing.T) {
	var r Report
	for i, s := range []status{running, created, running} {
		timers, before := r.Timers, maps.Clone(r.Timers)
		r = Judge(web(s), Target{Goal: api.GoalHealthy}, timers, start.Add(time.Duration(i)*settleTime))
		if r.Decided() || !maps.Equal(timers, before) {
			t.Errorf("status %d: %s; the argument changed from %v to %v", i, describe(r.Readiness()), before, timers)
		}
	}
}

func TestCheck(t *testing.T) {
	for _, tc := range []struct {
		status api.StackStatus
		age    time.Duration
		want   string
	}{
		{web(running), 0, "false waiting: waiting"},
		{web(running), settleTime, "true ready: healthy"},
		{web(running), -time.Millisecond, "false waiting: waiting"},
		{web(running), -time.Hour, "true ready: healthy"}, // the node's clock is ahead
		{with(web(), dropped), 0, "false failed: removed"},
		{with(web(created), stopped), 0, "false failed: stopped"},
		{with(web(), dropped, removing), 0, "false "},
	} {
		r := Check(tc.status, Target{Goal: api.GoalHealthy}, start.Add(tc.age))
		if got := fmt.Sprint(r.Ready, " ", describe(r)); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestFailureBlamesTheServiceWithAContainer(t *testing.T) {
	failed := func(name string, s status) Verdict {
		return Verdict{ServiceReadiness: api.ServiceReadiness{Name: name, Phase: api.PhaseFailed}, Task: &stack.Task{Status: s}}
	}
	r := Report{Verdicts: []Verdict{failed("app", unstarted), failed("db", crashed), failed("web", unstarted)}}
	if v, _ := r.Failure(); v.Name != "db" {
		t.Errorf("blames %q, want db", v.Name)
	}
}

func TestExited(t *testing.T) {
	for i, tc := range []struct {
		status           api.StackStatus
		failedOnly, want bool
	}{
		{web(running), false, false},
		{web(completed), false, true},
		{web(completed), true, false},
		{web(crashed), true, true},
		{with(web(crashed), outdated), false, false},
		{with(web(crashed), restarting), false, false},
	} {
		if got := Exited(tc.status, Target{}, tc.failedOnly); (got != nil) != tc.want {
			t.Errorf("case %d: got %+v", i, got)
		}
	}
}
