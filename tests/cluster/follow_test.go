package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/stack/compose"
	"github.com/dhow-project/dhow/tests/netlab"
)

// counterStack runs a script on every node.
const counterStack = `
name: shop
services:
  web:
    image: busybox:latest
    network_mode: host
    stop_signal: SIGKILL
    command: [sh, -c, '%s']
    deploy: {mode: global, update_config: {failure_action: rollback, monitor: 1s}}
`

const counterScript = `printf "\377\n" >&2; i=0; while :; do i=$$((i+1)); echo $$i; sleep 0.1; done`

// stackAPI uses /dhow/v1 of one host, through api/client and through curl.
type stackAPI struct {
	*C
	host   *netlab.Host
	client *client.Client
}

func newStackAPI(c *C, h *netlab.Host) *stackAPI {
	cl, err := client.Dial(h.Socket())
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(cl.Close)
	return &stackAPI{c, h, cl}
}

// apply deploys counterStack without waiting for it.
func (s *stackAPI) apply(script string) {
	s.Helper()
	s.Compose(fmt.Sprintf(counterStack, script))
	p, err := compose.Load(s.Context(), compose.Options{WorkingDir: s.Dir})
	if err == nil {
		_, err = s.client.Deploy(s.Context(), api.ApplyRequest{Stack: p.Stack})
	}
	if err != nil {
		s.Fatal(err)
	}
}

// curlCut is curl's exit code for a response that is cut off.
const curlCut = 18

// curl checks the exit code and a part of the output, which ends in "status=CODE".
func (s *stackAPI) curl(path string, code int, want string, flags ...string) {
	s.Helper()
	r := s.host.Exec("curl", append(flags, "-sSN", "--max-time", "60", "-w", "status=%{http_code}",
		"--unix-socket", filepath.Join(s.host.RunDir, "dhow.sock"), "http://dhow/dhow/v1/"+path)...)
	s.Logf("  %s:\n%.700s", path, r.Stdout)
	if r.Code != code || !strings.Contains(r.Stdout, want) {
		s.Errorf("%s: exit code %d, want %d and %s: %s", path, r.Code, code, want, r.Stderr)
	}
}

// deploys checks all four routes against a new stack on a number of nodes.
func (s *stackAPI) deploys(nodes int) {
	ctx, began := s.Context(), time.Now()
	s.apply(counterScript)
	var progress []api.Readiness
	err := s.client.WaitStack(ctx, "shop", client.WaitOptions{Timeout: time.Minute, OnProgress: func(r api.Readiness) { progress = append(progress, r) }})
	if err != nil || len(progress) < 2 || progress[0].Ready || !progress[len(progress)-1].Ready {
		s.Fatalf("wait: %v after %+v", err, progress)
	}
	if r, err := s.client.StackReady(ctx, "shop", client.ReadyOptions{}); err != nil || !r.Ready {
		s.Errorf("ready: %+v, %v", r, err)
	}
	var times []time.Time
	logged, started := map[string]bool{}, map[string]bool{}
	err = s.client.StackLogs(ctx, "shop", client.StackLogOptions{}, func(l api.LogLine) error {
		if l.Stream == "stdout" {
			times = append(times, l.Time)
		} else if string(l.Data) == "\xff\n" {
			logged[l.Node] = true
		}
		return nil
	})
	if err != nil || len(logged) != nodes || !slices.IsSortedFunc(times, time.Time.Compare) {
		s.Errorf("logs: %v from %v at %v", err, logged, times)
	}
	starts := client.EventOptions{Stack: "shop", Filters: client.Filters{"event": {"start"}}, Since: began, Until: time.Now()}
	err = s.client.EventsEverywhere(ctx, starts, func(e api.EventMessage) error {
		started[e.Actor.Attributes["node"]] = true
		return nil
	})
	if err != nil || len(started) != nodes {
		s.Errorf("events: %v from %v", err, started)
	}
}

func TestStackAPIOnOneMachine(t *testing.T) {
	c := New(t, "a program deploys a stack, waits for it and reads its output over /dhow/v1", 0, 0)
	s := newStackAPI(c, c.Lab.Host())
	s.host.Load("busybox:latest")
	c.Step("deploy", func() { s.deploys(1) })
	c.Step("curl's exit code tells the result", func() {
		s.curl("stacks/shop/wait?goal=running", 0, `{"result":"ready"}`)
		s.curl("stacks/shop/wait?goal=paused&timeout=200ms", curlCut, `"result":"timeout"`)
		s.curl("stacks/shop/logs?tail=1&services=web", 0, `"service":"web"`)
	})
	c.Step("a rollback fails the wait, although the stack runs", func() {
		s.apply("echo broken; exit 3")
		err := s.client.WaitStack(t.Context(), "shop", client.WaitOptions{Timeout: time.Minute})
		if end, ok := errors.AsType[*client.WaitError](err); !ok || end.Result != api.WaitFailed || end.Service != "web" {
			t.Errorf("wait: %#v", err)
		}
		s.curl("stacks/shop/wait", curlCut, "rolled back")
		s.curl("stacks/shop/wait?revision=1", curlCut, `"result":"superseded"`)
		s.curl("stacks/shop/wait?revision=any", 0, `{"result":"ready"}`)
	})
	c.Step("a stopped stack is not ready", func() {
		c.Run(s.host, "stop")
		s.curl("stacks/shop/ready", 0, `"ready":false`)
		s.curl("stacks/shop/ready?allowIdle=1", 0, `"ready":true`)
		s.curl("stacks/shop/logs?follow=1&untilStopped=1&tail=1", 0, `"service":"web"`)
	})
	c.Step("a daemon that stops cuts the stream, and a removed stack ends it", func() {
		followUntil := func(end func()) error {
			ended := false
			return s.client.StackLogs(t.Context(), "shop", client.StackLogOptions{Follow: true}, func(api.LogLine) error {
				if !ended {
					ended = true
					end()
				}
				return nil
			})
		}
		if err := followUntil(s.host.Stop); err == nil {
			t.Error("the stream ended as if it were complete")
		}
		s.host.Start()
		if err := followUntil(func() { c.Run(s.host, "down") }); err != nil {
			t.Error(err)
		}
		s.curl("stacks/shop/wait?goal=gone", 0, `{"result":"ready"}`)
	})
	c.Step("a failure comes with the task's output", func() {
		s.apply("echo broken; exit 3")
		s.curl("stacks/shop/wait", curlCut, `"output":["broken"]`)
	})
}

func TestStackAPIOnAWorker(t *testing.T) {
	c := New(t, "a worker serves logs, events, readiness and waits for the whole cluster", 1, 2, "busybox:latest")
	manager, other := c.Hosts[0], c.Hosts[2]
	s := newStackAPI(c, c.Hosts[1])
	c.Step("deploy", func() { s.deploys(3) })
	c.Step("live events come from other nodes", func() { s.seesSignalOn(other) })
	c.Step("logs name a missing node and continue when it is back", func() { s.followsAcrossRestartOf(other) })
	c.Step("a worker that may not ask gets nothing of other nodes", func() {
		s.curl("stacks/shop/ready", 0, "status=400", "-H", api.NodeHeader+": "+manager.Name)
		c.Run(manager, "swarm", "update", "--worker-requests", "none")
		netlab.Eventually(c, 10*time.Second, "the manager refuses the worker", func() error {
			if _, err := s.client.Stack(t.Context(), "shop"); err == nil {
				return errNotYet
			}
			return nil
		})
		for _, path := range []string{"stacks/shop", "stacks/shop/ready", "stacks/shop/wait", "stacks/shop/logs?follow=1", "events?since=1&until=2"} {
			s.curl(path, 0, "status=403")
		}
		s.curl("events", curlCut, "--worker-requests")
	})
	c.Step("a task is orphaned since its node went down", func() { newStackAPI(c, manager).orphansTasksOf(other) })
}

var errSeenEnough = errors.New("seen enough")

func (s *stackAPI) seesSignalOn(h *netlab.Host) {
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	signalled := false
	err := s.client.EventsEverywhere(ctx, client.EventOptions{Stack: "shop", Since: time.Unix(1, 0)}, func(e api.EventMessage) error {
		if !signalled {
			signalled = true
			s.Run(s.host, "kill", "-s", "CONT")
		}
		if e.Action == "kill" && e.Actor.Attributes["node"] == h.Name {
			return errSeenEnough
		}
		return nil
	})
	if !errors.Is(err, errSeenEnough) {
		s.Error(err)
	}
}

// followsAcrossRestartOf kills a daemon during a stream. Every container's
// numbers must arrive without a gap or a repetition.
func (s *stackAPI) followsAcrossRestartOf(h *netlab.Host) {
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	began, killed, counts := time.Now(), false, map[string]int{}
	var back time.Time
	opt := client.StackLogOptions{Follow: true, OnMissing: func(m api.Missing) {
		if m.Hostname == h.Name && killed && back.IsZero() {
			h.Start()
			back = time.Now()
		}
	}}
	err := s.client.StackLogs(ctx, "shop", opt, func(l api.LogLine) error {
		if l.Stream != "stdout" {
			return nil
		}
		counts[l.ID]++
		switch {
		case l.Text != fmt.Sprintln(counts[l.ID]):
			return fmt.Errorf("line %d from %s is %q", counts[l.ID], l.Node, l.Text)
		case l.Node != h.Name:
		case !killed && l.Time.After(began):
			killed = true
			h.Kill()
		case !back.IsZero() && l.Time.After(back):
			return errSeenEnough
		}
		return nil
	})
	if !errors.Is(err, errSeenEnough) {
		s.Errorf("%v; restarted at %v", err, back)
	}
}

func (s *stackAPI) orphansTasksOf(h *netlab.Host) {
	killed := time.Now()
	h.Kill()
	netlab.Eventually(s, 20*time.Second, "its task is orphaned", func() error {
		tasks, err := s.client.Tasks(s.Context(), nil, client.Reading{})
		for _, t := range tasks {
			if t.Status.State == "orphaned" && t.Status.Timestamp.After(killed) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("tasks: %+v", tasks))
	})
}
