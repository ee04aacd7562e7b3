package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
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
		defer logs.Wait()
		defer logs.Signal(syscall.SIGKILL)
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

func TestLeasesHoldWhenClocksJump(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	c := New(t, "an exclusive service fails over, and never runs twice, while clocks jump and leaders change", 3, 0, "busybox")
	c.Compose(`name: shop
services:
  once: {image: busybox, command: sleep 100000, init: true, restart: always, x-dhow: {exclusive: true}}
`)
	c.Run(c.Hosts[0], "up", "--wait")
	ctx, stop := context.WithCancel(t.Context())
	var watch sync.WaitGroup
	watch.Go(func() { c.neverTwice(ctx, "shop", "once") })
	defer watch.Wait()
	defer stop()
	runsOn := func(hosts ...*netlab.Host) (holder *netlab.Host) {
		netlab.Eventually(t, time.Minute, "the service runs", func() error {
			for _, holder = range hosts {
				if len(processes(holder, "shop", "once")) > 0 {
					return nil
				}
			}
			return errNotYet
		})
		return holder
	}
	// The two others disagree as well, whichever of them leads.
	cutOff := func(h *netlab.Host, offset time.Duration) {
		others := c.Others(h)
		c.Lab.Isolate(h)
		h.SetClock(offset)
		others[0].SetClock(-offset)
		others[1].SetClock(-offset + time.Hour)
		runsOn(others...)
		c.printsSoon(others[0], h.Name+" Down", "node", "ls", "--format", "{{.Hostname}} {{.Status}}")
		c.Lab.Heal()
		c.printsSoon(h, "Ready\nReady\nReady", "node", "ls", "--format", "{{.Status}}")
	}
	c.Step("the holder is cut off; its clock goes back and the others' forward", func() { cutOff(runsOn(c.Hosts...), -year) })
	c.Step("the leader is cut off; its clock goes forward and the others' back", func() { cutOff(c.Leader(c.Hosts[0]), 2*year) })
	c.Step("node ls names a leader that the others disagree with", func() {
		c.printsSoon(c.Hosts[0], "2 of 3 nodes disagree", "node", "ls", "--format", `{{if eq .ManagerStatus "Leader"}}{{.Problems}}{{end}}`)
		runsOn(c.Hosts...)
	})
}

func TestAnUpdateKeepsItsDelayWhenTheClockJumpsForward(t *testing.T) {
	t.Parallel()
	c := New(t, "a jump forward does not cut the delay of an update short", 1, 0, "busybox")
	h := c.Hosts[0]
	const file = `name: shop
services:
  web:
    image: busybox
    command: [sh, -c, "echo version %d; exec sleep 100000"]
    init: true
    restart: always
    deploy: {replicas: 2, update_config: {parallelism: 1, monitor: 100ms, delay: 30m, order: stop-first}}
`
	c.Compose(fmt.Sprintf(file, 1))
	c.Run(h, "up", "--wait")
	c.Compose(fmt.Sprintf(file, 2))
	up := h.Launch(c.Dir, false, "up", "--wait")
	defer up.Wait()
	defer up.Signal(syscall.SIGKILL)
	c.printsSoon(h, "version 2", "logs")
	staysHalfDone := func() {
		pause(t.Context(), 4*time.Second) // a wrong replacement would start in this time
		if out := c.Run(h, "logs"); strings.Count(out, "version 2") != 1 {
			t.Fatalf("logs: %s", out)
		}
	}
	staysHalfDone()
	h.SetClock(time.Hour)
	c.Run(h, "node", "update", "--label-add", "wakes=the-leader", h.Name)
	c.logsSoon(h, "the clock has jumped")
	staysHalfDone()
}
