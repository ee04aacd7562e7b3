package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

func TestClocksJump(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	c := New(t, "updates, logs and connections hold when clocks jump, and node ls names a clock that differs", 1, 1, "busybox")
	leader, worker := c.Hosts[0], c.Hosts[1]
	version := 0
	define := func(delay string) {
		version++
		c.Compose(fmt.Sprintf(`name: shop
services:
  web:
    image: busybox
    command: [sh, -c, "echo version %d; exec sleep 100000"]
    init: true
    restart: always
    deploy:
      mode: global
      update_config: {parallelism: 1, monitor: 100ms, delay: %s, order: stop-first}
  pen:
    image: busybox
    command: sleep 100000
    init: true
    restart: always
    deploy: {placement: {constraints: [node.role == worker]}}
`, version, delay))
	}
	problems := []string{"node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.Problems}}"}
	clocksAgree := func() {
		netlab.Eventually(t, 10*time.Second, "no clock differs", func() error {
			r := leader.Try(problems...)
			if strings.Contains(r.Stdout, "clock") {
				return fmt.Errorf("node ls: %s", r.Stdout)
			}
			return r.Err()
		})
	}
	define("1s")
	c.Run(leader, "up", "--wait")
	c.Step("logs -f follows a node whose clock jumps", func() {
		logs := leader.Launch(c.Dir, false, "logs", "-f")
		logs.Says("version 1")
		for _, offset := range []time.Duration{year, -time.Hour, 0} {
			worker.SetClock(offset)
			line := "written at " + offset.String()
			c.printsSoon(worker, "done", "exec", "-T", "pen", "sh", "-c", "echo "+line+" >/proc/1/fd/1 && echo done")
			logs.Says(line)
		}
	})
	for _, boot := range []struct {
		host   *netlab.Host
		offset time.Duration
		shown  string
	}{
		{worker, year, "365 days ahead of the leader's"},
		{worker, time.Until(time.Unix(60, 0)), "days behind the leader's"},
		{leader, time.Until(time.Unix(60, 0)), "days ahead of the leader's"},
		{leader, 2 * year, "730 days behind the leader's"},
	} {
		c.Step(fmt.Sprintf("%s starts in %d", boot.host.Name, time.Now().Add(boot.offset).Year()), func() {
			boot.host.Kill()
			setClocks(0, c.Hosts...)
			boot.host.SetClock(boot.offset)
			boot.host.Start()
			c.printsSoon(worker, boot.shown, problems...)
			c.shows(worker, worker.Name, "Ready Active")
		})
	}
	c.Step("an update ends although the leader's clock is set back during its delay", func() {
		define("2s")
		up := leader.Launch(c.Dir, false, "up", "--wait")
		c.printsSoon(leader, "version 2", "logs")
		leader.SetClock(0)
		if up.Wait() != 0 {
			t.Fatal(up.Output())
		}
		clocksAgree()
	})
	c.Step("all clocks go back to before the cluster was made", func() {
		setClocks(-year, c.Hosts...)
		worker.Kill()
		worker.Start()
		c.certifiedAt(-year, worker)
		c.shows(worker, worker.Name, "Ready Active")
		define("1s")
		c.Run(worker, "up", "--wait")
	})
}
