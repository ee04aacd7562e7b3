package cluster

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

// pathProblems holds the sorted labels of blocked ports and small MTUs, by host name.
type pathProblems map[string][]string

// awaitPathProblems waits until `node ls` on the first host shows these and no others.
func (c *C) awaitPathProblems(want pathProblems) {
	c.Helper()
	netlab.Eventually(c, 2*time.Minute, fmt.Sprint("node ls shows ", want), func() error {
		r := c.Hosts[0].Try("node", "ls", "--format", "json")
		got := pathProblems{}
		for line := range strings.Lines(r.Stdout) {
			var row struct {
				Hostname string
				Problems []string
			}
			if err := json.Unmarshal([]byte(line), &row); err != nil {
				return err
			}
			for _, p := range row.Problems {
				if label, _, _ := strings.Cut(p, ": "); strings.Contains(label, "blocked") || strings.Contains(label, "MTU") {
					got[row.Hostname] = append(got[row.Hostname], label)
				}
			}
		}
		if r.Code == 0 && !maps.EqualFunc(got, want, slices.Equal) {
			time.Sleep(300 * time.Millisecond) // probes take seconds, and each poll starts a process
			return fmt.Errorf("it shows %v", got)
		}
		return r.Err()
	})
}

// awaitProblemText waits until a command prints text.
func awaitProblemText(c *C, h *netlab.Host, text string, args ...string) {
	c.Helper()
	netlab.Eventually(c, time.Minute, fmt.Sprintf("dhow %v prints %q", args, text), func() error {
		if r := h.Try(args...); !strings.Contains(r.Stdout, text) {
			return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
}

func TestFirewallsBetweenNodesAreNamed(t *testing.T) {
	t.Parallel()
	c := New(t, "before any stack runs, blocked ports and a small MTU are shown with the node that has them, until they are mended", 0, 0)
	c.Hosts = c.Lab.Hosts(3)
	m, a, b := c.Hosts[0], c.Hosts[1], c.Hosts[2]
	for _, h := range c.Hosts {
		h.NoOffload()
	}
	c.Run(m, "swarm", "init", "--advertise-addr", m.Addr)
	a.Join(m, "worker")
	c.Step("a machine joins whose firewall drops VXLAN", func() {
		defer b.Block("udp", 4789)()
		b.Join(m, "worker")
		c.awaitPathProblems(pathProblems{b.Name: {"4789/udp blocked"}})
		awaitProblemText(c, m, "4789/udp blocked", "node", "ls")
		awaitProblemText(c, a, "allow 4789/udp from all nodes", "node", "inspect", "--pretty", b.Name)
		awaitProblemText(c, b, "warning: 4789/udp blocked", "info")
		if !slices.ContainsFunc(strings.Split(b.DaemonLog(), "\n"), func(line string) bool {
			return strings.Contains(line, "WARN") && strings.Contains(line, "4789/udp blocked")
		}) {
			t.Error("the log has no warning")
		}
	})
	c.Step("that port is opened; another machine blocks the other ports, and VXLAN outbound", func() {
		defer a.Filter("input", "udp dport 7946 drop\ntcp dport 7946 reject\ntcp dport 2377 drop")()
		defer a.Filter("output", "udp dport 4789 drop")()
		c.awaitPathProblems(pathProblems{a.Name: {"2377/tcp blocked", "4789/udp blocked outbound", "7946/tcp blocked", "7946/udp blocked"}})
	})
	c.Step("those are opened; the switch drops one machine's large packets", func() {
		b.Narrow(1400)
		c.awaitPathProblems(pathProblems{b.Name: {"path MTU 1400"}})
	})
	c.Step("the remedy in the message clears it", func() {
		b.IP("link", "set", "eth0", "mtu", "1400")
		c.awaitPathProblems(nil)
	})
}

func TestProbesTakeTheDataPath(t *testing.T) {
	t.Parallel()
	c := New(t, "probes use the link, IPv6 address and port of containers' traffic", 0, 0)
	c.Hosts = c.Lab.Hosts(2)
	m, w := c.Hosts[0], c.Hosts[1]
	c.Lab.SecondLink(m, w)
	m.IP("addr", "add", "fd78::1/64", "dev", "eth1", "nodad")
	w.IP("addr", "add", "fd78::2/64", "dev", "eth1", "nodad")
	c.Run(m, "swarm", "init", "--advertise-addr", m.Addr, "--data-path-addr", "fd78::1", "--data-path-port", "7789")
	c.Run(w, "swarm", "join", "--token", m.Token("worker"), "--data-path-addr", "fd78::2", m.Addr+":2377")
	c.Step("one machine drops the port on that link, the other large packets", func() {
		defer w.Filter("input", "iifname eth1 udp dport 7789 drop")()
		defer m.Filter("input", "iifname eth1 meta length > 1420 drop")()
		c.awaitPathProblems(pathProblems{w.Name: {"7789/udp blocked"}, m.Name: {"path MTU 1420"}})
	})
	c.Step("both are mended", func() { c.awaitPathProblems(nil) })
}
