package startorder

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

var statuses = map[string]stack.TaskStatus{
	"held":      {State: stack.TaskReady, Message: "restarts after exit code 255: " + runtime.MachineDown},
	"crashing":  {State: stack.TaskReady, Message: "restarts after exit code 1"},
	"killed":    {State: stack.TaskReady, Message: stack.StoppedByHand},
	"starting":  {State: stack.TaskRunning, Health: "starting"},
	"healthy":   {State: stack.TaskRunning, Health: "healthy"},
	"unhealthy": {State: stack.TaskRunning, Health: "unhealthy"},
	"completed": {State: stack.TaskCompleted},
	"failed":    {State: stack.TaskFailed},
}

// world is a stack with each task on a node of its own.
type world struct {
	st     stack.Status
	live   map[string]string // by node
	probes atomic.Int32
}

// add adds a service. A task is "STORED" or "STORED/LIVE"; LIVE may also describe the node.
func (w *world) add(name, tasks string, deps ...stack.Dependency) {
	if w.live == nil {
		w.live, w.st.Nodes, w.st.Stack.Services = map[string]string{}, map[string]stack.TaskNode{}, map[string]stack.Service{}
	}
	w.st.Stack.Services[name] = stack.Service{DependsOn: deps}
	s := stack.ServiceStatus{Name: name, Desired: stack.DesiredRun}
	for i, text := range strings.Fields(tasks) {
		id := fmt.Sprint(name, i+1)
		stored, live, differs := strings.Cut(text, "/")
		if !differs {
			live = stored
		}
		if stored == "stopped" {
			s.Desired = stack.DesiredStop
		}
		s.Wanted++
		w.live[id], w.st.Nodes[id] = live, stack.TaskNode{Hostname: id, Down: live == "down"}
		w.st.Tasks = append(w.st.Tasks, stack.Task{ID: id, Node: id, Service: name, Desired: s.Desired, Status: statuses[stored]})
	}
	w.st.Services = append(w.st.Services, s)
}

func (w *world) probe(_ context.Context, node string) (Statuses, error) {
	w.probes.Add(1)
	switch w.live[node] {
	case "silent":
		return nil, context.DeadlineExceeded
	case "old":
		return nil, errors.ErrUnsupported
	}
	return Statuses{node: statuses[w.live[node]]}, nil
}

func TestJudge(t *testing.T) {
	var (
		healthy     = stack.Dependency{Service: "db", Condition: stack.Healthy}
		started     = stack.Dependency{Service: "db", Condition: stack.Started}
		optional    = stack.Dependency{Service: "db", Condition: stack.Healthy, Optional: true}
		job         = stack.Dependency{Service: "job", Condition: stack.Completed}
		optionalJob = stack.Dependency{Service: "job", Condition: stack.Completed, Optional: true}
	)
	for name, c := range map[string]struct {
		dep                stack.Dependency
		web, job, db, want string
	}{
		"healthy":                    {healthy, "held", "", "healthy", ""},
		"starting":                   {healthy, "held", "", "starting", "db to be healthy"},
		"healthy before the cut":     {healthy, "held", "", "healthy/starting", "db to be healthy"},
		"node still off":             {healthy, "held", "", "healthy/silent", "db, whose node db1 does not answer"},
		"node down":                  {healthy, "held", "", "healthy/down", "db, whose node db1 is down"},
		"node of an older release":   {healthy, "held", "", "healthy/old", ""},
		"unhealthy":                  {healthy, "held", "", "unhealthy", "db, which is unhealthy"},
		"crashing":                   {healthy, "held", "", "crashing", "db, which restarts after exit code 1"},
		"stopped":                    {healthy, "held", "", "stopped", ""},
		"stopped by hand":            {healthy, "held", "", "killed", ""},
		"scaled to zero":             {healthy, "held", "", "", ""},
		"no restart policy":          {healthy, "held", "", "healthy/failed", ""},
		"a replica is starting":      {healthy, "held", "", "healthy starting", "db to be healthy"},
		"a replica is lost":          {healthy, "held", "", "healthy healthy/down", ""},
		"started":                    {started, "held", "", "starting", ""},
		"not started":                {started, "held", "", "healthy/held", "db to start"},
		"optional, restarting":       {optional, "held", "", "held", "db to be healthy"},
		"optional, unhealthy":        {optional, "held", "", "unhealthy", ""},
		"optional, node down":        {optional, "held", "", "healthy/down", ""},
		"job runs":                   {job, "held", "healthy", "healthy", "job to complete"},
		"job done on a lost node":    {job, "held", "completed/down", "healthy", ""},
		"chain through a done job":   {job, "held", "completed", "healthy/starting", "db to be healthy"},
		"optional chain is starting": {optionalJob, "held", "held", "starting", "job to complete"},
		"optional chain is stuck":    {optionalJob, "held", "held", "healthy/down", ""},
		"web runs without db":        {healthy, "held healthy", "", "healthy/down", ""},
		"web runs, db is starting":   {healthy, "held healthy", "", "starting", "db to be healthy"},
		"web ran before the cut":     {healthy, "held healthy/held", "", "healthy/down", "db, whose node db1 is down"},
	} {
		var w world
		w.add("db", c.db)
		w.add("job", c.job, healthy)
		w.add("web", c.web, c.dep)
		want := Verdict{c.want, strings.HasSuffix(c.db, "silent")}
		if got := Judge(t.Context(), w.st, "web", w.probe); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestJudgeAsksFewNodesOfALargeService(t *testing.T) {
	var w world
	w.add("db", strings.Repeat("healthy ", 1000))
	w.add("web", "held", stack.Dependency{Service: "db", Condition: stack.Healthy})
	if v := Judge(t.Context(), w.st, "web", w.probe); v.WaitsFor != "" || w.probes.Load() != maxProbes {
		t.Errorf("%+v after %d probes", v, w.probes.Load())
	}
}

// A container whose state file a power cut has torn counts as failed.
func TestJudgeWaitsForAFailedTaskThatWillBeReplaced(t *testing.T) {
	var w world
	w.add("db", "healthy/failed")
	w.add("web", "held", stack.Dependency{Service: "db", Condition: stack.Healthy})
	w.st.Stack.Services["db"] = stack.Service{Container: stack.ContainerSpec{Restart: stack.RestartPolicy{Condition: "always"}}}
	if v := Judge(t.Context(), w.st, "web", w.probe); v.WaitsFor == "" {
		t.Error("web may start")
	}
}

func TestABrokenBackendHoldsAProxyForALimitedTime(t *testing.T) {
	for _, c := range []struct {
		blog, db string
		want     Verdict
	}{
		{"crashing", "healthy", Verdict{"blog, which restarts after exit code 1", true}},
		{"healthy/down", "healthy", Verdict{"blog, whose node blog1 is down", true}},
		{"crashing", "healthy/starting", Verdict{"db to be healthy", false}},
	} {
		var w world
		w.add("blog", c.blog)
		w.add("db", c.db)
		w.add("proxy", "held", stack.Dependency{Service: "blog", Condition: stack.Started}, stack.Dependency{Service: "db", Condition: stack.Healthy})
		if got := Judge(t.Context(), w.st, "proxy", w.probe); got != c.want {
			t.Errorf("blog %s, db %s: got %+v, want %+v", c.blog, c.db, got, c.want)
		}
	}
}
