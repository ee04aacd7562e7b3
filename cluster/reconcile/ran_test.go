package reconcile

import (
	"testing"

	"github.com/dhow-project/dhow/stack"
)

// What has run is replaced whatever became of its dependencies; what is new waits for them.
func TestOnlyWhatIsNewWaitsForItsDependencies(t *testing.T) {
	sick := stack.TaskStatus{State: stack.TaskRunning, Health: "starting", ContainerID: "c"}
	for _, c := range []struct {
		name string
		web  stack.Service
		then func(m *model)
		runs int // tasks of web on n2 in the end
	}{
		{"its node is lost", stack.Service{}, func(m *model) { m.lose("n1") }, 2},
		{"its node is lost while it waits after a reboot", stack.Service{}, func(m *model) {
			m.set("web", stack.TaskStatus{State: stack.TaskReady, ContainerID: "c", Followed: stack.DesiredRun})
			m.lose("n1")
		}, 2},
		{"its node is removed", stack.Service{}, func(m *model) { m.lose("n1"); m.forget("n1") }, 2},
		{"its node is drained", stack.Service{}, func(m *model) {
			m.node("n1", func(n *stack.Node) { n.Availability = stack.Drain })
		}, 2},
		{"it failed, and its policy wants another try", stack.Service{Container: stack.ContainerSpec{Restart: stack.RestartPolicy{Condition: "any"}}}, func(m *model) {
			m.set("web", stack.TaskStatus{State: stack.TaskFailed, ContainerID: "c", Message: "exit code 1"})
			m.node("n1", func(n *stack.Node) { n.Availability = stack.Paused })
		}, 2},
		{"its node is lost, and it shares the network of the other", stack.Service{Container: stack.ContainerSpec{NetworkMode: "service:db"}},
			func(m *model) { m.lose("n1") }, 1},
		{"it has a new version", stack.Service{}, func(m *model) {
			spec := *m.services["web"].Spec
			m.put(spec, 2)
			m.lose("n1")
		}, 1},
		{"it is one more", stack.Service{}, func(m *model) { m.services["web"].Spec.Replicas = 3 }, 1},
		{"it is one more than was scaled down to", stack.Service{}, func(m *model) {
			m.services["web"].Spec.Replicas = 1
			m.settle()
			m.services["web"].Spec.Replicas = 2
			m.lose("n1")
		}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newModel("n1", "n2")
			m.put(stack.Service{Name: "db", Replicas: 1}, 1)
			web := c.web
			web.Name, web.Replicas, web.DependsOn = "web", 2, []stack.Dependency{{Service: "db", Condition: stack.Healthy}}
			m.put(web, 1)
			m.settle()
			if len(m.of("web")) != 2 {
				t.Fatalf("web is not up:\n%s", m)
			}
			m.set("db", sick)
			c.then(m)
			for range 80 { // db stays as it is, wherever it runs
				m.round()
				m.work()
				for _, task := range m.of("db") {
					if task.Status.State == stack.TaskRunning {
						m.set("db", sick)
					}
				}
			}
			n := 0
			for _, task := range m.of("web") {
				if task.Node == "n2" && m.runs["n2"][task.ID] {
					n++
				}
			}
			if n != c.runs {
				t.Errorf("%d tasks of web run on n2, want %d:\n%s", n, c.runs, m)
			}
		})
	}
}
