package loop

import (
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

func TestANewVolumeWaitsUntilAllLiveNodesHaveReported(t *testing.T) {
	w := newWorld(t, 3)
	w.quiet = true
	w.stack("shop", stack.Service{Name: "db", Replicas: 1, Container: mounts("new")}, stack.Service{Name: "web", Replicas: 1})
	w.settle()
	if db := w.store.Snapshot().ServiceTasks("shop", "db")[0]; w.placed("shop") != 1 || !strings.Contains(db.Status.Message, "waits for n1") {
		t.Fatalf("%d tasks are placed; db says %q", w.placed("shop"), db.Status.Message)
	}
	w.quiet = false
	w.make("shop_new")
	w.now = w.now.Add(time.Second)
	w.settle()
	if db := w.store.Snapshot().ServiceTasks("shop", "db")[0]; db.Node != "n1" {
		t.Errorf("db is on %q: %s", db.Node, db.Status.Message)
	}
}

func TestANewLeaderKnowsTheVolumesOfANodeThatIsDown(t *testing.T) {
	w := newWorld(t, 3)
	w.put(state.Change{Node: &stack.Node{ID: "n2", Down: true}}, state.Change{VolumeCopy: &state.VolumeCopy{Name: "shop_new", Node: "n2"}})
	w.stack("shop", stack.Service{Name: "db", Replicas: 1, Container: mounts("new")})
	w.settle()
	if db := w.store.Snapshot().Tasks("shop")[0]; db.Node != "" || !strings.Contains(db.Status.Message, "start n2") {
		t.Errorf("db is on %q: %s", db.Node, db.Status.Message)
	}
}

func TestATaskOnTheWrongCopyStopsWithoutASuccessor(t *testing.T) {
	w := newWorld(t, 3)
	w.stack("shop", stack.Service{Name: "db", Replicas: 1, Container: mounts("old")})
	w.settle()
	id := w.store.Snapshot().Tasks("shop")[0].ID
	w.put(state.Change{Status: &state.Status{Task: id, Status: stack.TaskStatus{State: stack.TaskRunning, ContainerID: "c", Followed: stack.DesiredRun}}})
	w.put(state.Change{Volume: &state.Volume{Name: "shop_old", Node: "n1", Lost: true}})
	w.now = w.now.Add(time.Second)
	w.settle()
	if db := w.store.Snapshot().Task(id); db.Desired != stack.DesiredRemove {
		t.Errorf("%+v", db)
	}
}

func TestTheSchedulerDoesNotGuessAmongCopiesWithData(t *testing.T) {
	for name, c := range map[string]struct {
		each          state.VolumeCopy
		constraints   []string
		global, waits bool
	}{
		"with data":           {waits: true},
		"empty":               {each: state.VolumeCopy{Blank: true}},
		"on NFS":              {each: state.VolumeCopy{Shared: true}},
		"pinned":              {constraints: []string{"node.id == n2"}},
		"of a global service": {global: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3)
			for _, node := range []string{"n1", "n2"} {
				c.each.Name, c.each.Node = "shop_new", node
				w.put(state.Change{VolumeCopy: &c.each})
			}
			services := []stack.Service{{Name: "db", Replicas: 1, Container: mounts("new")}}
			services[0].Deploy.Constraints = c.constraints
			if c.global {
				services = append(services, stack.Service{Name: "agent", Mode: stack.Global, Container: mounts("new")})
			}
			w.stack("shop", services...)
			w.settle()
			db := w.store.Snapshot().ServiceTasks("shop", "db")[0]
			if c.waits != (db.Node == "") || c.waits != strings.Contains(db.Status.Message, "volume adopt") {
				t.Errorf("db is on %q: %s", db.Node, db.Status.Message)
			}
		})
	}
}
