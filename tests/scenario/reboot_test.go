package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The test decides when db is healthy, through a file.
const rebootStack = `
name: shop
x-base: &base
  image: busybox
  command: sleep 1000
  stop_signal: KILL
  restart: unless-stopped
  volumes: ["./flags:/flags"]
services:
  db:
    <<: *base
    healthcheck: {test: "test -e /flags/healthy", interval: 1s, start_period: 1h, start_interval: 500ms}
  migrate: {<<: *base, command: "true", restart: "no", depends_on: {db: {condition: service_healthy}}}
  api: {<<: *base, depends_on: {migrate: {condition: service_completed_successfully}}}
  web: {<<: *base, depends_on: [api]}
  late: {<<: *base, restart: "no"}
  report: {<<: *base, depends_on: [late]}
  stats: {<<: *base, depends_on: {db: {condition: service_healthy, required: false}}}
`

func TestDependantsWaitAfterAPowerCut(t *testing.T) {
	t.Parallel()
	s := Scenario(t, "after a power cut, services start in the order of depends_on", "busybox")
	shows := func(lines ...string) {
		t.Helper()
		s.Until("ps shows "+strings.Join(lines, "; "), func() error {
			out := s.Run("ps", "--format", "{{.Service}} {{.State}} {{.Message}}")
			for _, line := range lines {
				if !strings.Contains(out, line) {
					return fmt.Errorf("no %q in:\n%s", line, out)
				}
			}
			return nil
		})
	}
	waiting := []string{
		"db running", "report running", "api restarting waits for db to be healthy",
		"web restarting waits for api to start", "stats restarting waits for db to be healthy",
	}
	cut := func() {
		s.PowerOff()
		if err := os.Remove(filepath.Join(s.Dir, "flags/healthy")); err != nil {
			t.Fatal(err)
		}
		s.PowerOn()
		shows(waiting...)
	}
	s.Compose(rebootStack)
	s.Write("flags/healthy", "")
	s.Run("up", "-d", "--wait")
	s.Step("dependants wait and say for what", cut)
	s.Step("ps names what has no restart policy, and its command works", func() {
		s.Until("ps explains", func() error {
			if r := s.TryIn("ps"); !strings.Contains(r.Stderr, "power cut: late\n  try: dhow -p shop start late ") {
				return fmt.Errorf("ps says %q", r.Stderr)
			}
			return nil
		})
		s.Dhow("-p", "shop", "start", "late")
		shows("late running")
	})
	s.Step("the wait survives a killed daemon", func() {
		s.Kill()
		s.Start()
		s.Run("restart", "late") // the new agent has been at work
		shows(waiting...)
	})
	s.Step("all start when db is healthy", func() {
		s.Write("flags/healthy", "")
		shows("api running", "web running", "stats running")
	})
	s.Step("a restart of the daemon holds nothing", func() {
		s.Stop()
		seen := len(s.DaemonLog())
		s.Start()
		if log := s.DaemonLog()[seen:]; strings.Contains(log, "waits for") {
			t.Errorf("the log:\n%s", log)
		}
		shows("api running", "web running", "stats running")
	})
	s.Step("nobody waits for a service that was stopped", func() {
		cut()
		s.Run("stop", "db")
		shows("api running", "web running", "stats running")
	})
}
