package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/tests/netlab"
)

// Has waits until all hosts but some have images of these repositories and no others.
func (c *C) Has(repositories string, not ...*netlab.Host) {
	c.Helper()
	for _, h := range c.Others(not...) {
		netlab.Eventually(c, 30*time.Second, h.Name+" has "+repositories, func() error {
			got := strings.Fields(h.Try("images", "--all", "--format", "{{.Repository}}").Stdout)
			slices.Sort(got)
			if strings.Join(got, " ") != repositories {
				return fmt.Errorf("%q", got)
			}
			return nil
		})
	}
}

// Lack are those of the hosts that have no image of a repository.
func (c *C) Lack(repository string, hosts ...*netlab.Host) (lack []*netlab.Host) {
	c.Helper()
	for _, h := range hosts {
		if !slices.Contains(strings.Fields(c.Run(h, "images", "--all", "--format", "{{.Repository}}")), repository) {
			lack = append(lack, h)
		}
	}
	return lack
}

// TestAnImageOfOneNodeRunsOnAll: no registry answers here.
func TestAnImageOfOneNodeRunsOnAll(t *testing.T) {
	t.Parallel()
	c := New(t, "an image that was loaded on one node runs on all, the same bytes, and stays there when that node dies", 1, 2)
	c.Compose(plain)
	worker := c.Hosts[2]
	worker.Load("busybox:latest")
	c.Step("no registry has it: it is on two nodes when up returns, though one runs it", func() {
		c.Compose(strings.Replace(plain, "replicas: 6", "replicas: 1\n      placement: {constraints: [node.hostname == "+worker.Name+"]}", 1))
		c.Run(worker, "up", "-d")
		lack := c.Lack("busybox", c.Hosts...)
		if len(lack) != 1 {
			t.Fatalf("%d of 3 nodes lack it, want 1", len(lack))
		}
		c.Run(lack[0], "up", "-d", "--force-recreate") // no task runs here
		if len(c.Lack("busybox", lack[0])) == 0 {
			t.Error("it was copied to where up was typed")
		}
		c.Run(worker, "down")
		c.Compose(plain)
	})
	c.Step("a build begins with an image of another node", func() {
		lack, dir := c.Lack("busybox", c.Hosts...)[0], t.TempDir()
		for name, text := range map[string]string{"compose.yaml": "name: made\nservices: {it: {build: .}}\n", "Dockerfile": "FROM busybox\nRUN echo made >/made\n"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		for _, args := range [][]string{{"build"}, {"down", "--rmi", "local"}} {
			if err := lack.TryWith(netlab.Input{Dir: dir}, args...).Err(); err != nil {
				t.Fatal(err)
			}
		}
	})
	c.Step("up where the image is", func() {
		c.Run(worker, "up", "-d", "--wait")
		if got := c.Runs(5*time.Second, "shop", "web", 6); len(got) != 3 {
			t.Errorf("runs on %v", got)
		}
	})
	c.Step("all nodes have the same image by its name", func() {
		ids := map[string]bool{}
		for _, h := range c.Hosts {
			ids[strings.TrimSpace(c.Run(h, "images", "--all", "--format", "{{.ID}}"))] = true
		}
		if len(ids) != 1 || ids[""] {
			t.Errorf("images %v", ids)
		}
	})
	c.Step("up on a node that got it from there changes nothing", func() {
		if out := c.Run(c.Hosts[0], "plan"); strings.Contains(out, "web") {
			t.Errorf("plan: %s", out)
		}
	})
	c.Step("no revision has it any more: it goes, but where a person has loaded it", func() {
		worker.Load("alpine:latest")
		c.Compose(strings.ReplaceAll(plain, "busybox", "alpine") + "      update_config: {parallelism: 0, monitor: 100ms}\n")
		c.Run(worker, "up", "-d", "--wait")
		for i := range state.KeepRevisions - 2 {
			c.Run(worker, "up", "-d", "--scale", fmt.Sprint("web=", 7+i))
		}
		c.Run(c.Hosts[0], "system", "prune", "--all", "--force")
		c.Has("alpine busybox") // a rollback needs it
		c.Run(worker, "up", "-d", "--scale", "web=18")
		c.Has("alpine", worker)
		if out := c.Run(worker, "images", "--all"); !strings.Contains(out, "busybox") {
			t.Errorf("images: %s", out)
		}
		c.Compose(plain)
		c.Run(worker, "up", "-d", "--wait")
	})
	c.Step("the node that had it dies, the others need it no more", func() {
		worker.Kill()
		c.Runs(30*time.Second, "shop", "web", 6, c.Others(worker)...)
	})
	c.Step("what nothing uses goes from all nodes that are there, the cluster's own network stays", func() {
		here, there := c.Hosts[0], c.Hosts[1]
		c.Run(here, "down")
		c.Run(here, "network", "create", "unused")
		r := c.Try(there, "system", "prune", "--all", "--force")
		if r.Code != 0 || !strings.Contains(r.Stderr, "node "+worker.Name+" is left out") {
			t.Errorf("prune: %+v", r)
		}
		for _, h := range []*netlab.Host{here, there} {
			if left := c.Run(h, "images", "--all", "--quiet") + c.Run(h, "network", "ls", "--filter", "name=unused", "--quiet"); left != "" {
				t.Errorf("left on %s: %s", h.Name, left)
			}
		}
		if ls := c.Run(here, "network", "ls", "--format", "{{.Name}}"); !strings.Contains(ls, "ingress") {
			t.Errorf("networks: %s", ls)
		}
	})
}
