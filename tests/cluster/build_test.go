package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/tests/netlab"
)

const built = `
name: shop
services:
  web: {build: ., command: httpd -f -p 80, stop_signal: SIGKILL, deploy: {placement: {constraints: [node.role == manager]}}}
`

// TestABuiltImageRunsOnAll: no registry answers here.
func TestABuiltImageRunsOnAll(t *testing.T) {
	t.Parallel()
	c := New(t, "an image that is built on one node runs on all, and is not built again by an up on another one", 1, 2)
	c.Compose(built)
	if err := os.WriteFile(filepath.Join(c.Dir, "Dockerfile"), []byte("FROM busybox:latest\nRUN date > /made\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	here := c.Hosts[0]
	here.Load("busybox:latest")
	c.Run(here, "up", "-d", "--wait")
	lack := c.Lack("shop-web", c.Hosts...)
	if len(lack) != 1 {
		t.Fatalf("%d of 3 nodes lack the image, want 1: a lost machine must not take it along", len(lack))
	}
	there := lack[0]
	c.Step("up on a node that does not have the image builds nothing and changes nothing", func() {
		if out := c.Run(there, "plan"); strings.TrimSpace(out) != "no changes" {
			t.Errorf("plan: %s", out)
		}
		if r := c.Try(there, "up", "-d"); r.Code != 0 || strings.Contains(r.Stderr, "busybox") {
			t.Errorf("up: %+v", r)
		}
	})
	c.Step("a node that has it is lost: another takes a copy", func() {
		lost := c.Others(here, there)[0]
		lost.Kill()
		netlab.Eventually(t, 30*time.Second, "it is on two nodes again", func() error {
			if len(c.Lack("shop-web", there)) > 0 {
				return errors.New("it is on one only")
			}
			return nil
		})
		lost.Start()
		c.shows(here, lost.Name, "Ready Active")
	})
	c.Step("all nodes run it", func() {
		c.Compose(strings.ReplaceAll(built, "placement: {constraints: [node.role == manager]}", "replicas: 4"))
		c.Run(there, "up", "-d", "--wait")
		if got := c.Runs(5*time.Second, "shop", "web", 4); len(got) != 3 {
			t.Errorf("runs on %v", got)
		}
	})
	c.Step("a later build replaces it: it stays as long as a revision has it, then goes from all nodes", func() {
		_, old, _ := strings.Cut(c.Run(here, "images", "--all", "--format", "{{.Repository}} {{.ID}}"), "shop-web ")
		old, _, _ = strings.Cut(old, "\n")
		have := func() (hosts []string) {
			for _, h := range c.Hosts {
				if strings.Contains(c.Run(h, "images", "--all", "--quiet"), old) {
					hosts = append(hosts, h.Name)
				}
			}
			return hosts
		}
		if err := os.WriteFile(filepath.Join(c.Dir, "Dockerfile"), []byte("FROM busybox:latest\nRUN date > /later\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		c.Run(here, "up", "-d", "--build", "--wait")
		for i := range state.KeepRevisions - 2 {
			c.Run(here, "up", "-d", "--scale", fmt.Sprint("web=", 5+i%2))
		}
		c.Run(here, "system", "prune", "--all", "--force")
		if got := have(); len(got) != 3 {
			t.Errorf("a rollback needs %s, and only %v have it", old, got)
		}
		c.Run(here, "up", "-d", "--scale", "web=7")
		netlab.Eventually(t, 30*time.Second, "it goes", func() error {
			if got := have(); len(got) > 0 {
				return fmt.Errorf("%s is on %v", old, got)
			}
			return nil
		})
	})
}
