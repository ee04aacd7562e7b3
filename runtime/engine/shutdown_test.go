package engine_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// TestShutdown: a machine that goes down stops its containers as they ask for,
// those first that need others, and after its next start all runs that should.
func TestShutdown(t *testing.T) {
	n := newNode(t)
	signalled := filepath.Join(n.dir, "told")
	n.ok(os.Mkdir(signalled, 0o755))
	part := func(name, needs, restart string) string {
		grace := 20 * time.Second
		return n.start(name, stack.ContainerSpec{
			Command:    []string{"sh", "-c", "trap 'sleep 0.3; echo " + name + " >> /told/order; exit 0' USR1; while :; do sleep 0.05; done"},
			StopSignal: "USR1", StopGrace: &grace, Restart: stack.RestartPolicy{Condition: restart},
			PreStop: []stack.Hook{{Command: []string{"sh", "-c", "echo before " + name + " >> /told/order"}}},
			Mounts:  []stack.Mount{{Type: stack.MountBind, Source: signalled, Target: "/told"}},
			Labels:  map[string]string{"com.docker.compose.project": "shop", "com.docker.compose.service": name, "com.docker.compose.depends_on": needs},
		})
	}
	db := part("db", "", "always")
	web := part("web", "api:service_started:false", "unless-stopped")
	api := part("api", "db:service_healthy:true", "on-failure")
	once := part("once", "web:service_started:false", "")
	byHand := part("by-hand", "", "unless-stopped")
	n.ok(n.Stop(n.ctx(), byHand, "KILL", nil))
	n.ok(os.Remove(filepath.Join(signalled, "order")))

	n.ok(n.Shutdown(n.ctx()))
	order, err := os.ReadFile(filepath.Join(signalled, "order"))
	n.ok(err)
	if want := "before once\nonce\nbefore web\nweb\nbefore api\napi\nbefore db\ndb\n"; string(order) != want {
		t.Errorf("order:\n%s", order)
	}
	if err := n.Start(n.ctx(), byHand); err == nil {
		t.Error("a container was started while the machine goes down")
	}
	if c := n.inspect(db); c.State.Status != runtime.Exited {
		t.Errorf("it is %s", c.State.Status)
	}
	if left := n.mounts(); len(left) > 0 {
		t.Errorf("still mounted: %v", left)
	}
	n.reopen()
	for _, id := range []string{db, web, api} {
		n.eventually("it runs again", func() bool { return n.inspect(id).State.Status == runtime.Running })
	}
	for id, code := range map[string]int{once: 255, byHand: 137} {
		if c := n.inspect(id); c.State.Status != runtime.Exited || c.State.ExitCode != code {
			t.Errorf("%s: %+v", c.Name, c.State)
		}
	}
}
