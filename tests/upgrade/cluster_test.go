package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/tests/cluster"
	"github.com/dhow-project/dhow/tests/netlab"
)

// mesh is served on every node, through an overlay and the published ports.
const mesh = `
name: mesh
services:
  web:
    image: busybox
    command: [sh, -c, "mkdir /www; hostname > /www/index.html; exec httpd -f -p 80 -h /www"]
    stop_signal: SIGKILL
    ports: ["8080:80"]
    secrets: [key]
    networks: [net]
    deploy: {replicas: 4, placement: {max_replicas_per_node: 1}}
  more: {image: busybox, command: [sleep, "100000"], stop_signal: SIGKILL, networks: [net], deploy: {replicas: %d}}
  db: {image: busybox, command: [sleep, "100000"], stop_signal: SIGKILL, volumes: ["data:/data"], deploy: {placement: {constraints: [node.hostname == h4]}}}
networks: {net: {}}
volumes: {data: {}}
secrets: {key: {file: ./key}}
`

// mixed is a cluster whose nodes are upgraded one after the other.
type mixed struct {
	*cluster.C
	old  string // directory of the released programs
	load *cluster.Load
	more int // replicas of the last up
}

func TestOldAndNewNodesAreOneCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("NOT RUN: clusters are not short")
	}
	for _, r := range Released(t) {
		t.Run(r.Commit, func(t *testing.T) { upgradeCluster(t, r) })
	}
}

func upgradeCluster(t *testing.T, r Release) {
	c := mixed{C: &cluster.C{TB: t, Lab: netlab.New(t).InMemory(), Managers: 3, Dir: t.TempDir()}, old: r.Programs()}
	c.Lab.With(c.old)
	c.Lab.Preload("busybox:latest")
	c.Hosts = c.Lab.Cluster(3, 1)
	if err := os.WriteFile(filepath.Join(c.Dir, "key"), []byte("sesame"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Step("the released programs run a stack on all nodes", func() { c.up(c.Hosts[0]) })
	client := c.Lab.Client()
	c.load = c.Ask(cluster.Asker{Who: "somebody outside", Namespace: "/run/netns/" + client.NetNS, URL: "http://" + c.Hosts[3].Addr + ":8080"})
	before := c.containers()

	leader := c.Leader(c.Hosts[0])
	followers := slices.DeleteFunc(slices.Clone(c.Hosts[:3]), func(h *netlab.Host) bool { return h == leader })
	c.Step("a new machine joins the old cluster", func() {
		c.Lab.With("")
		late := c.Lab.Host()
		late.Load("busybox:latest")
		late.Join(leader, "worker")
		c.Hosts = append(c.Hosts, late)
		c.commands(late, followers[0])
	})
	for i, h := range []*netlab.Host{followers[0], leader, c.Hosts[3], followers[1]} {
		c.Step(fmt.Sprintf("node %d of 4, %s, is upgraded", i+1, h.Name), func() {
			h.Stop()
			h.With("")
			h.Start()
			rest := followers[1]
			if i == 3 {
				rest = leader
			}
			c.commands(h, rest)
			c.volumes(h)
			c.same(before)
			c.load.Lost("the upgrade of " + h.Name)
		})
	}
	c.Step("the new cluster uses its own format; an old machine joins it as a worker, and as a manager only if it knows the format", func() {
		c.Lab.With(c.old)
		late := c.Lab.Host()
		late.Load("busybox:latest")
		role := "manager"
		if r.Format != fmt.Sprint(state.Format) {
			c.refusedAsManager(late, leader)
			role = "worker"
		}
		late.Join(leader, role)
		c.Hosts = append(c.Hosts, late)
		c.commands(late, leader)
		c.same(before)
	})
	c.SameState()
	c.load.Stop()
	c.Run(c.Hosts[0], "down", "-v")
}

func (c *mixed) refusedAsManager(old, manager *netlab.Host) {
	c.Helper()
	netlab.Eventually(c, 5*time.Second, "an old manager is refused", func() error {
		r := old.Try("swarm", "join", "--token", manager.Token("manager"), manager.Addr+":2377")
		if r.Code == 0 || !strings.Contains(r.Stderr, "let it be a worker") {
			return fmt.Errorf("exit code %d: %s", r.Code, r.Stderr)
		}
		return nil
	})
}

// up applies the stack with another number of replicas than before.
func (c *mixed) up(h *netlab.Host) {
	c.Helper()
	c.more = c.more%3 + 1
	c.Compose(fmt.Sprintf(mesh, c.more))
	c.Run(h, "up", "-d", "--wait")
	c.Runs(10*time.Second, "mesh", "more", c.more)
}

// commands are typed on two nodes of different versions.
func (c *mixed) commands(hosts ...*netlab.Host) {
	c.Helper()
	for _, h := range hosts {
		c.up(h)
		var group sync.WaitGroup
		for _, words := range []string{
			"ps", "logs --tail 1 web", "exec -T more cat /etc/hostname", "history", "plan", "ls", "node ls", "network ls", "volume ls", "network inspect mesh_net",
		} {
			group.Go(func() {
				if r := c.Try(h, strings.Fields(words)...); r.Code != 0 || strings.Contains(r.Stderr, "not answer") {
					c.Errorf("on %s: %v %s", h.Name, r.Err(), r.Stderr)
				}
			})
		}
		group.Wait()
	}
}

// volumes uses a volume of the worker from an upgraded node. What the worker's
// release cannot do for others is said.
func (c *mixed) volumes(h *netlab.Host) {
	c.Helper()
	repo := filepath.Join(c.Dir, "repo-"+h.Name)
	c.Run(h, "volume", "inspect", "mesh_data")
	c.Run(h, "volume", "backup", "mesh_data", "--to", repo)
	if r := c.Try(h, "volume", "restore", "--from", repo, "mesh_data"); r.Code != 0 && !strings.Contains(r.Stderr, "runs an older release") {
		c.Error(r.Err())
	}
}

// containers are those of the service that nobody changes, by ID, with the time of their start.
func (c *mixed) containers() map[string]string {
	c.Helper()
	out := map[string]string{}
	for _, h := range c.Hosts {
		list, err := c.On(h, "mesh")
		if err != nil {
			c.Fatal(err)
		}
		for _, ct := range list {
			if ct.Labels["com.docker.compose.service"] == "web" {
				var l life
				h.API("GET", "/containers/"+ct.ID+"/json", &l)
				out[ct.ID] = fmt.Sprint(ct.Place(), " on ", h.Name, " since ", l.State.StartedAt, " as ", l.State.Pid)
			}
		}
	}
	return out
}

func (c *mixed) same(before map[string]string) {
	c.Helper()
	if got, want := text(c.containers()), text(before); got != want {
		c.Errorf("containers were restarted: they were\n%s\nand are\n%s", want, got)
	}
}
