package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

// bootOrderStack takes a directory and the host of db. A file in the directory makes
// db healthy, and web leaves another one if it starts without that.
const bootOrderStack = `
name: shop
x-base: &base
  image: busybox
  stop_signal: KILL
  restart: unless-stopped
  volumes: ["%s:/flags"]
services:
  db:
    <<: *base
    command: sleep 1000
    healthcheck: {test: "test -e /flags/healthy", interval: 1s, start_period: 1h, start_interval: 500ms}
    deploy: {placement: {constraints: ["node.hostname == %s"]}}
  web:
    <<: *base
    command: [sh, -c, "test -e /flags/healthy || touch /flags/early; exec sleep 1000"]
    depends_on: {db: {condition: service_healthy}}
    deploy: {replicas: 3}
  agent:
    <<: *base
    command: [sh, -c, "test -e /flags/healthy || touch /flags/early; exec sleep 1000"]
    depends_on: {db: {condition: service_healthy}}
    deploy: {mode: global}
`

func TestStartOrderHoldsAfterAllMachinesLosePower(t *testing.T) {
	t.Parallel()
	c := New(t, "after a power cut, web waits for a database on another node; a lost replica does not", 1, 2, "busybox")
	manager, worker, dbHost := c.Hosts[0], c.Hosts[1], c.Hosts[2]
	flags := t.TempDir()
	healthy := filepath.Join(flags, "healthy")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	webWaits := func(what string) {
		t.Helper()
		netlab.Eventually(t, 20*time.Second, "all of web waits for "+what, func() error {
			if r := c.Try(manager, "ps", "web"); strings.Count(r.Stdout, "waits for "+what) != 3 {
				return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
			}
			return nil
		})
	}
	c.Compose(fmt.Sprintf(bootOrderStack, flags, dbHost.Name))
	check(os.WriteFile(healthy, nil, 0o644))
	c.Run(manager, "up", "-d", "--wait")
	c.Runs(10*time.Second, "shop", "agent", 1, worker)
	netlab.Eventually(t, 5*time.Second, "the worker has saved its tasks", func() error {
		return worker.Exec("grep", "-q", `"service":"agent"`, filepath.Join(worker.DataDir, "node", "assignments.json")).Err()
	})
	c.Step("a worker that boots first waits, and says why", func() {
		c.Lab.PowerOff(c.Hosts...)
		check(os.Remove(healthy))
		worker.PowerOn()
		netlab.Eventually(t, 10*time.Second, "the log says why", func() error {
			return worker.Exec("grep", "-q", "waits for db to be healthy: no leader can be reached", worker.LogFile).Err()
		})
	})
	c.Step("the stored health of db counts neither for restarts nor for replacements", func() {
		manager.PowerOn()
		webWaits("db, whose node " + dbHost.Name + " is down")
		dbHost.PowerOn()
		webWaits("db to be healthy")
	})
	c.Step("the stack runs again without a command", func() {
		check(os.WriteFile(healthy, nil, 0o644))
		c.Runs(20*time.Second, "shop", "web", 3)
		for _, h := range c.Hosts {
			c.Runs(20*time.Second, "shop", "agent", 1, h)
		}
		if _, err := os.Stat(filepath.Join(flags, "early")); err == nil {
			t.Error("a dependant started before db was healthy")
		}
	})
	c.Step("while db's node is away, lost replicas of a running service are replaced", func() {
		c.Lab.PowerOff(worker, dbHost)
		c.Runs(20*time.Second, "shop", "web", 3, manager)
	})
}
