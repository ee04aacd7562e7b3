package agent

import (
	"errors"
	"slices"
	"testing"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

func TestStep(t *testing.T) {
	const run, stop, pause, remove = stack.DesiredRun, stack.DesiredStop, stack.DesiredPause, stack.DesiredRemove
	in := func(s runtime.Status) *runtime.Container {
		return &runtime.Container{ID: "c", State: runtime.State{Status: s}}
	}
	exited := func(code int) *runtime.Container {
		return &runtime.Container{ID: "c", State: runtime.State{Status: runtime.Exited, ExitCode: code}}
	}
	byHand := &runtime.Container{ID: "c", State: runtime.State{Status: runtime.Exited, ExitCode: 143, ManuallyStopped: true}}
	killed := &runtime.Container{ID: "c", State: runtime.State{Status: runtime.Exited, ExitCode: 137, OOMKilled: true}}
	sick := func(output string) *runtime.Container {
		return &runtime.Container{ID: "c", State: runtime.State{Status: runtime.Running,
			Health: &runtime.Health{Status: "unhealthy", Log: []runtime.HealthResult{{Output: "ok\n"}, {ExitCode: 1, Output: output}}}}}
	}
	held := in(runtime.Restarting)
	held.Held = true
	severed := sick("vpn does not run")
	severed.Severed = "vpn does not run"
	cases := []struct {
		name     string
		desired  stack.Desired
		restarts uint64
		reported stack.TaskStatus
		c        *runtime.Container
		unfit    bool
		want     Action
		state    stack.TaskState
		message  string
	}{
		{"new", run, 0, stack.TaskStatus{State: stack.TaskAssigned}, nil, false, Create, stack.TaskPreparing, ""},
		{"created", run, 0, stack.TaskStatus{}, in(runtime.Created), false, Start, stack.TaskReady, ""},
		{"running", run, 0, stack.TaskStatus{}, in(runtime.Running), false, None, stack.TaskRunning, ""},
		{"unhealthy", run, 0, stack.TaskStatus{}, sick("trying\nno answer\n"), false, None, stack.TaskRunning, "no answer"},
		{"unhealthy still", run, 0, stack.TaskStatus{ContainerID: "c", Health: "unhealthy", Message: "no answer"}, sick("12:30 refused"), false, None, stack.TaskRunning, "no answer"},
		{"what it shares is gone", run, 0, stack.TaskStatus{}, severed, false, None, stack.TaskRunning, "vpn does not run"},
		{"vanished", run, 0, stack.TaskStatus{State: stack.TaskRunning, ContainerID: "c"}, nil, false, Create, stack.TaskPreparing, ""},
		{"restarting", run, 0, stack.TaskStatus{}, in(runtime.Restarting), false, None, stack.TaskReady, "restarts after exit code 0"},
		{"held", run, 0, stack.TaskStatus{}, held, false, Release, stack.TaskReady, "restarts after exit code 0"},
		{"held, asked", run, 1, stack.TaskStatus{}, held, false, Release, stack.TaskReady, "restarts after exit code 0"},
		{"held, to pause", pause, 0, stack.TaskStatus{}, held, false, Release, stack.TaskReady, "restarts after exit code 0"},
		{"held, to stop", stop, 0, stack.TaskStatus{}, held, false, Stop, stack.TaskReady, "restarts after exit code 0"},
		{"completed", run, 0, stack.TaskStatus{}, exited(0), false, None, stack.TaskCompleted, ""},
		{"failed", run, 0, stack.TaskStatus{}, exited(3), false, None, stack.TaskFailed, "exit code 3"},
		{"out of memory", run, 0, stack.TaskStatus{}, killed, false, None, stack.TaskFailed, "exit code 137, out of memory"},
		{"completed, container removed", run, 0, stack.TaskStatus{State: stack.TaskCompleted, ContainerID: "c"}, nil, false, None, stack.TaskCompleted, ""},
		{"completed, asked again", run, 1, stack.TaskStatus{State: stack.TaskCompleted, ContainerID: "c"}, exited(0), false, Start, stack.TaskCompleted, ""},
		{"completed, removed, asked again", run, 1, stack.TaskStatus{State: stack.TaskCompleted, ContainerID: "c"}, nil, false, Create, stack.TaskPreparing, ""},
		{"could not be made", run, 0, stack.TaskStatus{State: stack.TaskFailed, Message: "no image"}, nil, false, Create, stack.TaskPreparing, ""},
		{"could not be made, or started, and its container is gone", run, 0, stack.TaskStatus{State: stack.TaskFailed, NotStarted: true, ContainerID: "c"}, nil, false, Create, stack.TaskPreparing, ""},
		{"could not be started again", run, 1, stack.TaskStatus{State: stack.TaskFailed, NotStarted: true, Restarts: 1}, exited(128), false, Start, stack.TaskFailed, "exit code 128"},
		{"could be started in the end", run, 1, stack.TaskStatus{State: stack.TaskFailed, NotStarted: true, Restarts: 1}, in(runtime.Running), false, None, stack.TaskRunning, ""},
		{"restart", run, 1, stack.TaskStatus{}, in(runtime.Running), false, Restart, stack.TaskRunning, ""},
		{"restart followed", run, 1, stack.TaskStatus{Restarts: 1}, in(runtime.Running), false, None, stack.TaskRunning, ""},
		{"stopped by hand", run, 0, stack.TaskStatus{}, byHand, false, None, stack.TaskReady, stack.StoppedByHand},
		{"stopped by hand, asked", run, 1, stack.TaskStatus{}, byHand, false, Start, stack.TaskReady, stack.StoppedByHand},
		{"paused by hand", run, 0, stack.TaskStatus{Followed: run}, in(runtime.Paused), false, None, stack.TaskRunning, ""},
		{"unpause", run, 0, stack.TaskStatus{Followed: pause}, in(runtime.Paused), false, Unpause, stack.TaskRunning, ""},
		{"peer is another one", run, 0, stack.TaskStatus{}, in(runtime.Running), true, Recreate, stack.TaskRunning, ""},
		{"peer is another one, but done", run, 0, stack.TaskStatus{}, exited(0), true, None, stack.TaskCompleted, ""},
		{"stop", stop, 0, stack.TaskStatus{}, in(runtime.Running), false, Stop, stack.TaskRunning, ""},
		{"stop while restarting", stop, 0, stack.TaskStatus{}, in(runtime.Restarting), false, Stop, stack.TaskReady, "restarts after exit code 0"},
		{"stop a frozen one", stop, 0, stack.TaskStatus{}, in(runtime.Paused), false, Stop, stack.TaskRunning, ""},
		{"stopped", stop, 0, stack.TaskStatus{}, byHand, false, None, stack.TaskReady, "stopped"},
		{"stop before there is one", stop, 0, stack.TaskStatus{State: stack.TaskAssigned}, nil, false, None, stack.TaskReady, "stopped"},
		{"stop what has completed", stop, 0, stack.TaskStatus{}, exited(0), false, None, stack.TaskCompleted, ""},
		{"pause", pause, 0, stack.TaskStatus{}, in(runtime.Running), false, Pause, stack.TaskRunning, ""},
		{"paused", pause, 0, stack.TaskStatus{}, in(runtime.Paused), false, None, stack.TaskRunning, ""},
		{"remove", remove, 0, stack.TaskStatus{}, in(runtime.Running), false, Remove, stack.TaskRunning, ""},
		{"removed", remove, 0, stack.TaskStatus{State: stack.TaskRunning}, nil, false, None, stack.TaskRemoved, ""},
		{"removed, then wanted again", run, 0, stack.TaskStatus{State: stack.TaskRemoved}, nil, false, None, stack.TaskRemoved, ""},
		{"removed, then to be made only", stack.DesiredCreate, 0, stack.TaskStatus{State: stack.TaskRemoved}, nil, false, None, stack.TaskRemoved, ""},
		{"removed, then to be stopped", stop, 0, stack.TaskStatus{State: stack.TaskRemoved}, nil, false, None, stack.TaskRemoved, ""},
		{"removed before it was made", remove, 0, stack.TaskStatus{State: stack.TaskAssigned}, nil, false, None, stack.TaskRemoved, ""},
		{"removed after it had failed", remove, 0, stack.TaskStatus{State: stack.TaskFailed, ContainerID: "c", Message: "exit code 1"}, nil, false, None, stack.TaskRemoved, ""},
	}
	for _, c := range cases {
		task := stack.Task{ID: "t", Desired: c.desired, Restarts: c.restarts, Status: c.reported}
		act, st := Step(task, Observed{Container: c.c, Unfit: c.unfit})
		if act != c.want || st.State != c.state || st.Message != c.message {
			t.Errorf("%s: %q %d %q, want %q %d %q", c.name, act, st.State, st.Message, c.want, c.state, c.message)
		}
		if act == None { // what was reported leads to the same
			task.Status = st
			if again, st2 := Step(task, Observed{Container: c.c, Unfit: c.unfit}); again != None || !same(st, st2) {
				t.Errorf("%s: not stable: %q %+v", c.name, again, st2)
			}
		}
	}
}

// A request to start that cannot be met is answered once it is given up: who
// asked waits for nothing else.
func TestWhoAsksForAStartIsAnswered(t *testing.T) {
	exited := &runtime.Container{ID: "c", State: runtime.State{Status: runtime.Exited}}
	for _, c := range []struct {
		name      string
		reported  stack.TaskStatus
		c         *runtime.Container
		given     bool
		state     stack.TaskState
		followed  uint64
		goesOnFor bool
	}{
		{"no container, first try", stack.TaskStatus{}, nil, false, stack.TaskPreparing, 0, false},
		{"no container, given up", stack.TaskStatus{}, nil, true, stack.TaskFailed, 2, true},
		{"made, given up", stack.TaskStatus{}, &runtime.Container{ID: "c", State: runtime.State{Status: runtime.Created}}, true, stack.TaskFailed, 2, true},
		{"ran before, first try", stack.TaskStatus{Restarts: 1}, exited, false, stack.TaskPreparing, 1, false},
		{"ran before, given up", stack.TaskStatus{Restarts: 1}, exited, true, stack.TaskFailed, 2, true},
		{"given up, after the daemon's restart", stack.TaskStatus{Restarts: 2, NotStarted: true}, exited, false, stack.TaskPreparing, 2, true},
		{"ended, and nobody asked", stack.TaskStatus{Restarts: 2}, exited, true, stack.TaskCompleted, 2, false},
		{"runs, and could not be stopped", stack.TaskStatus{Restarts: 1}, &runtime.Container{ID: "c", State: runtime.State{Status: runtime.Running}}, true, stack.TaskRunning, 1, false},
	} {
		task := stack.Task{Desired: stack.DesiredRun, Restarts: 2, Status: c.reported}
		st := unstarted(task, c.c, errors.New("port 80 is in use"), c.given)
		if st.State != c.state || st.Restarts != c.followed || st.NotStarted != c.goesOnFor || st.Message != "port 80 is in use" {
			t.Errorf("%s: %+v", c.name, st)
		}
	}
}

func TestCreatedContainersAreNotStarted(t *testing.T) {
	task := stack.Task{Desired: stack.DesiredCreate}
	if act, _ := Step(task, Observed{}); act != Create {
		t.Errorf("without a container: %q, want create", act)
	}
	c := &runtime.Container{ID: "c"}
	c.State.Status = runtime.Created
	act, st := Step(task, Observed{Container: c})
	if act != None || st.State != stack.TaskReady || st.Followed != stack.DesiredCreate {
		t.Errorf("with one: %q, %+v, want nothing to do and ready", act, st)
	}
	task.Desired = stack.DesiredRun
	if act, _ := Step(task, Observed{Container: c}); act != Start {
		t.Errorf("later: %q, want start", act)
	}
}

func TestInheritedVolumesAreDiscardedWithoutAContainer(t *testing.T) {
	task := stack.Task{Desired: stack.DesiredRemove, RemoveVolumes: true, Anonymous: map[string]string{"/a": "one", "/b": "two"},
		Status: stack.TaskStatus{State: stack.TaskAssigned, Anonymous: map[string]string{"/a": "one", "/c": "three"}}}
	if got := task.AnonymousVolumes(); !slices.Equal(got, []string{"one", "three", "two"}) {
		t.Errorf("volumes %q", got)
	}
	act, _ := Step(task, Observed{})
	if act != Discard {
		t.Fatalf("%q, want discard", act)
	}
	task.Status = follow(task, act)
	if act, st := Step(task, Observed{}); act != None || st.State != stack.TaskRemoved || st.Followed != stack.DesiredRemove {
		t.Errorf("afterwards %q %+v, want nothing to do and removed", act, st)
	}
	task.RemoveVolumes, task.Status = false, stack.TaskStatus{State: stack.TaskAssigned}
	if act, _ := Step(task, Observed{}); act != None {
		t.Errorf("not asked for: %q, want nothing to do", act)
	}
}

func TestVolumesOfOthersAreNotTheTasks(t *testing.T) {
	c := &runtime.Container{ID: "c"}
	c.Spec.Mounts = []stack.Mount{{Type: stack.MountVolume, Target: "/own/"}}
	c.Mounts = []runtime.MountPoint{
		{Type: stack.MountVolume, Name: "mine", Target: "/own", Anonymous: true},
		{Type: stack.MountVolume, Name: "theirs", Target: "/from", Anonymous: true}, // volumes_from
	}
	if got := anonymous(c); len(got) != 1 || got["/own"] != "mine" {
		t.Errorf("%v, want its own alone", got)
	}
}
