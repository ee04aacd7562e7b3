package cluster

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

// movingShop answers on port 8080 with a word that web fetches from the volume of db.
const movingShop = `
name: shop
services:
  db:
    image: busybox:latest
    command: [httpd, -f, -h, /data]
    restart: always
    stop_signal: SIGKILL
    volumes: ["data:/data"]
    deploy: {placement: {constraints: ["node.role == worker"]}}
  web:
    image: busybox:latest
    command: [sh, -c, "mkdir -p /www; httpd -h /www; while :; do wget -qO /www/new http://db/word && mv /www/new /www/word; sleep 1; done"]
    tmpfs: [/www]
    restart: always
    stop_signal: SIGKILL
    depends_on: [db]
    ports: ["8080:80"]
    deploy: {replicas: 2, placement: {constraints: ["node.role == manager"]}}
volumes:
  data:
`

// reunited waits until every host sees all hosts ready at their present addresses.
func (c *C) reunited(hosts ...*netlab.Host) {
	c.Helper()
	for _, asked := range hosts {
		netlab.Eventually(c, 20*time.Second, asked.Name+" sees the present addresses", func() error {
			r := asked.Try("node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.Addr}}")
			for _, h := range hosts {
				if !strings.Contains(r.Stdout, h.Name+" Ready "+h.Addr+"\n") {
					return fmt.Errorf("%s is not ready at %s: %s%s", h.Name, h.Addr, r.Stdout, r.Stderr)
				}
			}
			return nil
		})
	}
}

// servesWord waits until movingShop answers a client on every host.
func (c *C) servesWord(client *netlab.Host, word string) {
	c.Helper()
	for _, h := range c.Hosts {
		netlab.Eventually(c, 20*time.Second, "the shop answers on "+h.Name, func() error {
			if r := client.Get("http://" + h.Addr + ":8080/word"); strings.TrimSpace(r.Stdout) != word {
				return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
			}
			return nil
		})
	}
}

// powerCutAndMove restarts hosts with addresses that nobody had before.
func (c *C) powerCutAndMove(hosts ...*netlab.Host) {
	c.Helper()
	c.Lab.PowerOff(hosts...)
	for _, h := range hosts {
		h.Readdress()
	}
	c.Lab.PowerOn(hosts...)
}

// dropBroadcasts separates the hosts as routers would.
func (c *C) dropBroadcasts() {
	c.Helper()
	for _, h := range c.Hosts {
		h.Filter("input", "ip daddr 255.255.255.255 drop")
	}
}

func TestAStackSurvivesAPowerCutThatChangesAllAddresses(t *testing.T) {
	t.Parallel()
	c := New(t, "four machines lose power and return in another subnet; the stack runs again without a command", 3, 1, "busybox:latest")
	client := c.Lab.Client()
	c.Compose(movingShop)
	c.Run(c.Hosts[0], "up", "--wait")
	c.Says(20*time.Second, c.Hosts[3], "db", "kept", "sh", "-c", "echo kept | tee /data/word")
	c.servesWord(client, "kept")
	c.SameState()
	c.Step("all return in another subnet", func() {
		c.Lab.PowerOff(c.Hosts...)
		for i, h := range append(c.Others(), client) {
			h.IP("addr", "del", h.Addr+"/24", "dev", "eth0")
			h.Addr = fmt.Sprintf("10.79.0.%d", 100+i)
			h.IP("addr", "add", h.Addr+"/24", "dev", "eth0")
		}
		c.Lab.PowerOn(c.Hosts...)
		c.reunited(c.Hosts...)
		c.servesWord(client, "kept")
	})
	c.Step("all addresses change under the running daemons", func() {
		for _, h := range append(c.Others(), client) {
			h.Readdress()
		}
		c.reunited(c.Hosts...)
		c.Says(20*time.Second, c.Hosts[3], "db", "moved", "sh", "-c", "echo moved | tee /data/word")
		c.servesWord(client, "moved")
	})
}

func TestMovedMachinesMeetWithoutBroadcasts(t *testing.T) {
	t.Parallel()
	c := New(t, "on a routed network, one known address or one command is enough to find all others", 3, 1)
	a, b, m3, w := c.Hosts[0], c.Hosts[1], c.Hosts[2], c.Hosts[3]
	c.dropBroadcasts()
	c.SameState()
	c.Step("a worker learns from the only manager that stayed where the leader went", func() {
		w.PowerOff()
		c.powerCutAndMove(b, m3)
		c.reunited(a, b, m3)
		if c.Leader(a) == a {
			a.Stop()
			c.reunited(b, m3)
			a.Start()
		}
		w.Readdress()
		w.PowerOn()
		c.reunited(c.Hosts...)
	})
	c.Step("the machines trade addresses", func() {
		c.SameState()
		c.Lab.PowerOff(c.Hosts...)
		c.Lab.RotateAddresses(c.Hosts...)
		c.Lab.PowerOn(c.Hosts...)
		c.reunited(c.Hosts...)
	})
	c.Step("all move, and the error names the command that helps", func() {
		c.powerCutAndMove(c.Hosts...)
		c.refuses(a, []string{"node", "ls"}, "dhow swarm join ADDRESS")
		c.refuses(a, []string{"swarm", "join", a.Addr}, "this node itself", "dhow info")
		c.Run(a, "swarm", "join", b.Addr, m3.Addr, w.Addr)
		c.reunited(c.Hosts...)
		c.Run(w, "swarm", "join", "--token", a.Token("worker"), a.Addr)
	})
	c.Step("the last manager moves, prints its new address and finds the worker", func() {
		c.SameState()
		c.Lab.PowerOff(c.Hosts...)
		a.Readdress()
		a.PowerOn()
		want := " " + a.Addr + ":2377\n"
		if out := c.Run(a, "swarm", "init", "--force-new-cluster"); !strings.Contains(out, want) {
			t.Errorf("want%s%s", want, out)
		}
		w.PowerOn()
		c.reunited(a, w)
		if out := c.Run(w, "swarm", "join-token", "worker"); !strings.Contains(out, want) {
			t.Errorf("want%s%s", want, out)
		}
	})
}

func TestConfiguredAddressesFollowTheirInterface(t *testing.T) {
	t.Parallel()
	c := New(t, "machines without IPv4 boot before they get new addresses; listener and data path follow", 0, 0)
	c.Hosts = c.Lab.Hosts(2)
	a, w := c.Hosts[0], c.Hosts[1]
	a.OnlySix()
	w.OnlySix()
	c.Run(a, "swarm", "init", "--listen-addr", a.Addr, "--data-path-addr", a.Addr)
	c.Run(w, "swarm", "join", "--token", a.Token("worker"), "--data-path-addr", w.Addr, a.Addr)
	c.reunited(a, w)
	c.Step("the addresses arrive after the daemons", func() {
		c.Lab.PowerOff(a, w)
		a.DropSix(a.Addr)
		w.DropSix(w.Addr)
		c.Lab.PowerOn(a, w)
		a.Addr, w.Addr = a.AddSix(), w.AddSix()
		c.reunited(a, w)
		for _, h := range c.Hosts {
			if got := c.Run(a, "node", "inspect", h.Name, "--format", "{{.Network.DataAddr}}"); strings.TrimSpace(got) != h.Addr {
				t.Errorf("the data path of %s is %s, want %s", h.Name, got, h.Addr)
			}
		}
	})
	c.Step("a member is given other addresses", func() {
		c.refuses(w, []string{"swarm", "join", "--listen-addr", a.Addr, a.Addr}, "no address of this machine")
		w.Addr = w.AddSix()
		at := net.JoinHostPort(w.Addr, "2400")
		c.Run(w, "swarm", "join", "--listen-addr", at, "--advertise-addr", at, a.Addr)
		c.reunited(a, w)
		netlab.Eventually(t, 10*time.Second, "it listens there", func() error { return a.Try("swarm", "join", at).Err() })
	})
	c.Step("the advertised address follows the listener", func() {
		w.Addr = w.AddSix()
		c.Run(w, "swarm", "join", "--listen-addr", net.JoinHostPort(w.Addr, "2400"), a.Addr)
		c.reunited(a, w)
	})
}

func TestTwoClustersOnOneLinkReturnFromADrawer(t *testing.T) {
	t.Parallel()
	c := New(t, "after a year, with expired certificates and each other's addresses, the nodes of two clusters find their own", 1, 1)
	ours, theirs := c.Hosts, c.Lab.Cluster(1, 1)
	c.reunited(ours...)
	c.reunited(theirs...)
	all := []*netlab.Host{ours[0], theirs[0], ours[1], theirs[1]}
	c.Lab.PowerOff(all...)
	c.Lab.RotateAddresses(all...)
	for _, h := range all {
		h.SetClock(365 * 24 * time.Hour)
	}
	c.Lab.PowerOn(all...)
	c.reunited(ours...)
	c.reunited(theirs...)
	c.refuses(ours[1], []string{"swarm", "join", theirs[0].Addr}, "already part of a swarm")
}

func TestDiscoveryWorksOnABridge(t *testing.T) {
	t.Parallel()
	c := New(t, "machines whose link is named like a container bridge find each other", 0, 0)
	c.Hosts = c.Lab.Hosts(2)
	a, w := c.Hosts[0], c.Hosts[1]
	rename := func(h *netlab.Host, from, to string) {
		h.IP("link", "set", from, "down")
		h.IP("link", "set", from, "name", to, "up")
	}
	for _, h := range c.Hosts {
		rename(h, "eth0", "br-lan")
		defer rename(h, "br-lan", "eth0")
	}
	c.Run(a, "swarm", "init", "--advertise-addr", a.Addr)
	w.Join(a, "worker")
	c.reunited(a, w)
	w.Stop()
	a.Stop()
	for _, h := range c.Hosts {
		rename(h, "br-lan", "eth0")
		h.Readdress()
		rename(h, "eth0", "br-lan")
		h.Start()
	}
	c.reunited(a, w)
}

func TestAWorkerReturnsAfterAllManagersWereReplaced(t *testing.T) {
	t.Parallel()
	c := New(t, "a worker that knows none of today's managers needs one command, which its error names", 1, 1)
	old, w := c.Hosts[0], c.Hosts[1]
	c.reunited(old, w)
	id := w.NodeID()
	w.Stop()
	next := c.Lab.Host()
	next.Join(old, "manager")
	c.reunited(old, next)
	netlab.Eventually(t, 10*time.Second, "the old manager is demoted", func() error { return next.Try("node", "demote", old.Name).Err() })
	netlab.Eventually(t, 10*time.Second, "it leaves", func() error { return old.Try("swarm", "leave").Err() })
	w.Start()
	c.refuses(w, []string{"node", "ls"}, "dhow swarm join ADDRESS")
	c.Run(w, "swarm", "join", next.Addr)
	c.reunited(next, w)
	if got := w.NodeID(); got != id {
		t.Errorf("node %s has become %s", id, got)
	}
}
