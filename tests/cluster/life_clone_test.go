package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

// clonedStack serves its volume from a worker, and must never run twice.
const clonedStack = `
name: shop
services:
  db:
    image: busybox:latest
    command: [sh, -c, "[ -e /data/index.html ] || echo old > /data/index.html; exec httpd -f -p 80 -h /data"]
    stop_signal: SIGKILL
    restart: always
    ports: ["8080:80"]
    volumes: [data:/data]
    x-dhow: {exclusive: true}
    deploy: {placement: {constraints: [node.role == worker]}}
volumes: {data: {}}
`

func TestAClonedWorkerIsRefused(t *testing.T) {
	t.Parallel()
	c := New(t, "a copy of a worker runs nothing until it joins as a new node, or a person lets it replace the original", 1, 1, "busybox:latest")
	manager, original := c.Hosts[0], c.Hosts[1]
	c.Compose(clonedStack)
	c.Run(manager, "up", "-d", "--wait")
	c.servesPage(original, "old")
	id, image := original.NodeID(), original.CopyDisk()
	twin, spare, identical := original.Clone(image), original.Clone(image), original.Clone(image)
	c.Hosts = append(c.Hosts, twin, spare, identical)
	if err := os.WriteFile(c.pageFile(original), []byte("new"), 0o644); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var watch sync.WaitGroup
	watch.Go(func() { c.neverTwice(ctx, "shop", "db") })
	defer watch.Wait()
	defer stop()

	c.Step("the clone is refused and everybody is told", func() {
		twin.PowerOn()
		c.refusedAsClone(twin)
		c.eventuallyPrints(manager, "cloned", "node", "ls")
		c.eventuallyPrints(manager, "the machine at "+twin.Addr, "node", "inspect", id)
		if !strings.Contains(manager.DaemonLog(), "a clone of a node is refused") || !strings.Contains(twin.DaemonLog(), "dhow swarm join-token") {
			t.Error("a log lacks the warning")
		}
		c.servesPage(original, "new")
		c.servesPage(manager, "new")
	})
	c.Step("a clone that shares a MAC address with the original is refused too", func() {
		mac := strings.Fields(original.Exec("ip", "-brief", "link", "show", "eth0").Stdout)[2]
		identical.IP("link", "add", "shared0", "address", mac, "type", "bridge")
		identical.PowerOn()
		c.refusedAsClone(identical)
		identical.IP("link", "del", "shared0")
		c.servesPage(manager, "new")
	})
	c.Step("the original reboots with another address", func() {
		original.PowerOff()
		original.Readdress()
		original.PowerOn()
		c.nodeIsAt(manager, id, original)
	})
	c.Step("no copy wins when it is the first after a power cut", func() {
		c.Lab.PowerOff(manager, original, twin)
		c.Lab.PowerOn(manager, twin, spare)
		c.refusedAsClone(twin)
		c.refusedAsClone(spare)
		original.PowerOn()
		c.servesPage(original, "new")
		if strings.Contains(original.DaemonLog(), "other hardware") {
			t.Error("a reboot was taken for a move")
		}
	})
	c.Step("a takeover fails while the original runs", func() {
		if r := twin.Try("swarm", "takeover", "--force"); !strings.Contains(r.Stderr, "switch it off first") {
			t.Errorf("%+v", r)
		}
	})
	c.Step("the clone joins as a node of its own and keeps its data", func() {
		twin.Join(manager, "worker")
		c.nodeIsAt(manager, id, original)
		c.servesPage(twin, "new")
		if twin.NodeID() == id {
			t.Error("it has the original's ID")
		}
		if page, err := os.ReadFile(c.pageFile(twin)); string(page) != "old\n" {
			t.Errorf("its volume: %q, %v", page, err)
		}
	})
	c.Step("a copy replaces an original that is cut off, which is refused when it returns", func() {
		c.Lab.Isolate(original)
		spare.Dhow("swarm", "takeover", "--force")
		c.Runs(20*time.Second, "shop", "db", 1, spare)
		c.Lab.Heal()
		c.refusedAsClone(original)
	})
	c.Step("a refused machine leaves without the node", func() {
		original.Dhow("swarm", "leave")
		c.nodeIsAt(manager, id, spare)
		c.servesPage(manager, "old")
	})
	c.Step("a clone of the only manager finds it at another address", func() {
		manager.PowerOff()
		managerTwin := manager.Clone(manager.CopyDisk())
		manager.Readdress()
		manager.PowerOn()
		c.nodeIsAt(spare, manager.Name, manager)
		managerTwin.PowerOn()
		c.refusedAsClone(managerTwin)
	})
}

func TestAClonedManagerStaysOutOfRaft(t *testing.T) {
	t.Parallel()
	c := New(t, "machines from one template form a cluster, clones of its managers are refused, and a moved disk just works", 0, 0)
	first := c.Lab.Host()
	template := first.CopyDisk()
	c.Hosts = []*netlab.Host{first}
	refuseCloneOf := func(h *netlab.Host) {
		twin := h.Clone(h.CopyDisk())
		twin.PowerOn()
		c.refusedAsClone(twin)
		c.eventuallyPrints(h, "the machine at "+twin.Addr, "node", "inspect", "self")
		twin.Dhow("swarm", "leave", "--force")
	}
	c.Step("the only manager is cloned", func() {
		first.Dhow("swarm", "init", "--advertise-addr", first.Addr)
		refuseCloneOf(first)
	})
	c.Step("a clone from before the cluster joins it", func() {
		second := first.Clone(template)
		second.Name = "second"
		second.PowerOn()
		second.Join(first, "manager")
		c.Hosts = append(c.Hosts, second)
		c.eventuallyPrints(second, "Reachable", "node", "ls")
	})
	c.Step("leader and follower are cloned", func() {
		for _, h := range c.Hosts {
			refuseCloneOf(h)
		}
		c.eventuallyPrints(first, "Ready\nReady\n", "node", "ls", "--format", "{{.Status}}")
	})
	c.Step("a disk whose vote is needed moves to another machine", func() {
		first.PowerOff()
		moved := first.Clone(first.CopyDisk())
		moved.PowerOn()
		c.nodeIsAt(moved, "self", moved)
		first.PowerOn()
		c.refusedAsClone(first)
		c.eventuallyPrints(moved, "the machine at "+first.Addr, "node", "inspect", "self")
	})
}

// eventuallyPrints waits until the output or the error of a command contains a text.
func (c *C) eventuallyPrints(h *netlab.Host, want string, args ...string) {
	c.Helper()
	netlab.Eventually(c, 40*time.Second, fmt.Sprintf("%v prints %q", args, want), func() error {
		if r := h.Try(args...); !strings.Contains(r.Stdout+r.Stderr, want) {
			return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
}

// nodeIsAt waits until a node is ready at the address of a machine, as h sees it.
func (c *C) nodeIsAt(h *netlab.Host, node string, machine *netlab.Host) {
	c.Helper()
	c.eventuallyPrints(h, "ready "+machine.Addr+"\n", "node", "inspect", node, "--format", "{{.Status.State}} {{.Status.Addr}}")
}

// refusedAsClone waits until a host says so, and has no container, cluster port or tunnel.
func (c *C) refusedAsClone(h *netlab.Host) {
	c.Helper()
	c.eventuallyPrints(h, "is a copy of node", "node", "ls")
	netlab.Eventually(c, 10*time.Second, "the clone keeps out", func() error {
		var containers []Container
		if err := ask(h, "/containers/json?all=1", &containers); err != nil {
			return err
		}
		sockets := h.Exec("ss", "-Hlntu", "sport = :2377 or sport = :7946 or sport = :4789")
		if len(containers) > 0 || sockets.Stdout != "" {
			return fmt.Errorf("containers: %v, sockets: %s", containers, sockets.Stdout)
		}
		return sockets.Err()
	})
}

// servesPage waits until the published port of clonedStack answers on a host.
func (c *C) servesPage(h *netlab.Host, want string) {
	c.Helper()
	netlab.Eventually(c, 20*time.Second, "port 8080 answers "+want, func() error {
		if r := h.Get("http://" + h.Addr + ":8080/"); strings.TrimSpace(r.Stdout) != want {
			return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
}

// pageFile returns the path of the page in a host's copy of the volume.
func (c *C) pageFile(h *netlab.Host) string {
	c.Helper()
	found, err := filepath.Glob(filepath.Join(h.DataDir, "volumes", "shop_data*", "*", "index.html"))
	if len(found) != 1 {
		c.Fatalf("pages: %v, %v", found, err)
	}
	return found[0]
}
