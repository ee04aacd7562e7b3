package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// holds waits until a command in each container of a service prints what is wanted.
func (s *S) holds(service string, replicas int, want string, command ...string) {
	s.Helper()
	s.Until(fmt.Sprintf("%s: %s is %q", service, strings.Join(command, " "), want), func() error {
		for i := range replicas {
			r := s.TryIn(append([]string{"exec", "-T", "--index", fmt.Sprint(i + 1), service}, command...)...)
			if got := strings.TrimSpace(r.Stdout); got != want {
				return fmt.Errorf("%d: %q %s", i+1, got, r.Stderr)
			}
		}
		return nil
	})
}

func TestWatch(t *testing.T) {
	t.Parallel()
	s := Scenario(t, "what is saved is in every container of the service, and what the file says happens there", "busybox:latest")
	s.Write("html/index.html", "one")
	s.Write("conf/a", "one")
	s.Write("Dockerfile", "FROM busybox\nCOPY app /app\nCOPY html /html\nUSER 1234:99\nCMD [\"sleep\", \"10000\"]\n")
	s.Write("app", "one")
	s.Write(".dockerignore", "secret\n")
	s.Compose(`
name: dev
services:
  web:
    image: busybox
    command: sleep 10000
    stop_signal: KILL
    scale: 2
    develop:
      watch:
        - {path: html, action: sync, target: /html, initial_sync: true, ignore: [node_modules/]}
        - {path: conf, action: sync+exec, target: /conf, exec: {command: [sh, -c, "cat /conf/* > /loaded"]}}
        - {path: kick, action: restart}
  front: {image: busybox, command: sleep 10000, stop_signal: KILL, depends_on: {web: {condition: service_started, restart: true}}}
  app:
    build: .
    stop_signal: KILL
    develop:
      watch:
        - {path: app, action: rebuild}
        - {path: html, action: sync+restart, target: /html}
`)
	w := s.Launch(s.Dir, false, "watch")
	s.Step("the stack is built and started, files are there before they change", func() {
		w.Says("watching")
		s.holds("web", 2, "one", "cat", "/html/index.html")
	})
	first := s.IDs()
	start := s.startTimes()
	s.Step("a file is saved by renaming, others are left out", func() {
		s.Write("html/node_modules/x", "x")
		s.Write("html/secret", "x") // .dockerignore is about the top only
		s.Write("secret", "x")
		if err := os.Rename(s.Write("tmp", "two"), filepath.Join(s.Dir, "html/index.html")); err != nil {
			t.Fatal(err)
		}
		s.holds("web", 2, "two", "cat", "/html/index.html")
		s.holds("app", 1, "two", "cat", "/html/index.html")
		s.holds("web", 2, "index.html secret", "sh", "-c", "echo $(ls /html)")
		s.holds("app", 1, "1234:99", "stat", "-c", "%u:%g", "/html/index.html")
	})
	s.Step("a command runs in the containers", func() {
		s.Write("conf/a", "two")
		s.holds("web", 2, "two", "cat", "/loaded")
	})
	s.Step("many files come and go", func() {
		for i := range 200 {
			s.Write(fmt.Sprintf("html/d/%d/f", i), "x")
		}
		s.holds("web", 2, "200", "sh", "-c", "ls /html/d/*/f | wc -l")
		if err := os.RemoveAll(filepath.Join(s.Dir, "html/d")); err != nil {
			t.Fatal(err)
		}
		s.holds("web", 2, "index.html secret", "sh", "-c", "echo $(ls /html)")
	})
	s.Step("containers are restarted as they are", func() {
		s.Write("kick", "")
		s.Until("both have started again", func() error {
			now := s.startTimes()
			for _, name := range []string{"dev-web-1", "dev-web-2", "dev-front-1", "dev-app-1"} { // app for the html
				if now[name] == start[name] {
					return fmt.Errorf("%s has not", name)
				}
			}
			return nil
		})
		s.Same(first, s.IDs(), "dev-web-1", "dev-web-2", "dev-front-1", "dev-app-1")
	})
	good, err := os.ReadFile(filepath.Join(s.Dir, "Dockerfile"))
	if err != nil {
		t.Fatal(err)
	}
	s.Step("a build that fails leaves what runs alone", func() {
		s.Write("Dockerfile", string(good)+"COPY nothing /\n")
		s.Write("app", "two")
		w.Says("app: not rebuilt")
		s.Same(first, s.IDs(), "dev-web-1", "dev-web-2", "dev-front-1", "dev-app-1")
	})
	s.Step("it is built again when the Dockerfile is mended", func() {
		s.Write("Dockerfile", string(good))
		w.Says("app: rebuilt")
		s.holds("app", 1, "two", "cat", "/app")
	})
	s.Step("a good one replaces it, and changes during a build are built", func() {
		s.Run("scale", "app=2")
		s.Write("app", "three")
		s.Write("app", "four")
		s.holds("app", 2, "four", "cat", "/app")
		s.Until("the old one is gone", func() error {
			for name, id := range s.IDs() {
				if id == first["dev-app-1"] {
					return fmt.Errorf("%s is there", name)
				}
			}
			return nil
		})
		if now := s.IDs(); now["dev-web-1"] != first["dev-web-1"] || now["dev-web-2"] != first["dev-web-2"] {
			t.Errorf("others were replaced: %v, before %v", now, first)
		}
	})
	s.Step("containers that come later have what changed", func() {
		s.Run("up", "-d", "--force-recreate", "--scale", "web=3", "web")
		s.holds("web", 3, "two", "cat", "/html/index.html")
		s.holds("web", 3, "two", "cat", "/loaded")
	})
	s.Step("Ctrl-C ends the watch, not the stack", func() {
		w.Signal(syscall.SIGINT)
		if code := w.Wait(); code != 130 {
			t.Errorf("exit code %d", code)
		}
		if n := len(s.IDs()); n != 6 {
			t.Errorf("%d containers", n)
		}
	})
	s.Step("up --watch does it beside the output, and stops the stack", func() {
		up := s.Launch(s.Dir, true, "up", "--watch", "web")
		up.Says("watching")
		s.Write("html/index.html", "five")
		s.holds("web", 2, "five", "cat", "/html/index.html")
		up.Type("\x03")
		if code := up.Wait(); code != 130 {
			t.Errorf("exit code %d: %s", code, up.Output())
		}
		if c := s.PS()["dev-web-1"]; c.State == "running" {
			t.Errorf("it still runs")
		}
	})
	s.Refused([]string{"up", "--watch", "-d"}, "--watch needs the foreground")
	s.Compose("name: dev\nservices: {web: {image: busybox}}\n")
	s.Refused([]string{"watch"}, "nothing to watch")
}
