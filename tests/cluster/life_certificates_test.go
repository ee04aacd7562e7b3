package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

// longOff is longer than a certificate lives.
const longOff = 100 * 24 * time.Hour

func setClocks(offset time.Duration, hosts ...*netlab.Host) {
	for _, h := range hosts {
		h.SetClock(offset)
	}
}

// certifiedAt waits until the hosts have certificates that are valid at the real time plus offset.
func (c *C) certifiedAt(offset time.Duration, hosts ...*netlab.Host) {
	c.Helper()
	for _, h := range hosts {
		netlab.Eventually(c, 40*time.Second, h.Name+" has a valid certificate", func() error {
			if cert, now := served(c, h), time.Now().Add(offset); now.Before(cert.NotBefore) || now.After(cert.NotAfter) {
				return fmt.Errorf("valid from %s to %s", cert.NotBefore, cert.NotAfter)
			}
			return nil
		})
	}
}

// printsSoon repeats a command until its output or its error contains want, and returns both.
func (c *C) printsSoon(h *netlab.Host, want string, args ...string) (out string) {
	c.Helper()
	netlab.Eventually(c, 20*time.Second, fmt.Sprintf("dhow %s prints %q", args[0], want), func() error {
		r := c.Try(h, args...)
		if out = r.Stdout + r.Stderr; !strings.Contains(out, want) {
			return fmt.Errorf("it prints %q", out)
		}
		return nil
	})
	return out
}

func TestMachinesOutliveTheirCertificates(t *testing.T) {
	t.Parallel()
	c := New(t, "machines that were off for longer than their certificates live come back as the same nodes", 3, 1, "busybox")
	a, b, m, w := c.Hosts[0], c.Hosts[1], c.Hosts[2], c.Hosts[3]
	c.Compose(`name: shop
services:
  db:
    image: busybox
    command: sleep 100000
    init: true
    restart: always
    volumes: [data:/data]
    deploy: {placement: {constraints: ["node.hostname == ` + w.Name + `"]}}
volumes: {data: {}}
`)
	c.Run(a, "up", "--wait")
	c.printsSoon(a, "kept", "exec", "-T", "db", "sh", "-c", "echo kept | tee /data/mark")
	ids := map[*netlab.Host]string{}
	for _, h := range c.Hosts {
		ids[h] = h.NodeID()
	}
	var offset time.Duration
	monthsPass := func() {
		offset += longOff
		setClocks(offset, c.Hosts...)
	}
	areBack := func(hosts ...*netlab.Host) {
		c.certifiedAt(offset, hosts...)
		for _, h := range hosts {
			c.printsSoon(h, ids[h]+" Ready", "node", "ls", "--format", "{{.ID}} {{.Status}}")
		}
	}
	hasData := func() { c.printsSoon(a, "kept", "exec", "-T", "db", "cat", "/data/mark") }
	advises := func(h *netlab.Host, command string) {
		if out := c.printsSoon(h, command, "system", "info", "--format", "{{.Swarm.Error}}"); strings.Contains(out, "leave") {
			t.Errorf("%s suggests leaving: %s", h.Name, out)
		}
	}
	c.Step("after all were off, the first manager suggests nothing that loses the state", func() {
		c.printsSoon(a, b.Name+" true", "node", "ls", "--format", `{{.Hostname}} {{or (eq .ManagerStatus "Reachable") (eq .ManagerStatus "Leader")}}`)
		c.Lab.PowerOff(c.Hosts...)
		monthsPass()
		a.PowerOn()
		advises(a, "--force-new-cluster")
	})
	c.Step("a majority of the managers needs no command", func() {
		b.PowerOn()
		areBack(a, b)
	})
	c.Step("nor do a manager and a worker that return to a renewed cluster", func() {
		c.Lab.PowerOn(m, w)
		areBack(m, w)
		hasData()
	})
	join := func(role string) []string {
		token := c.printsSoon(a, "DHOWTKN", "swarm", "join-token", "--quiet", role)
		return []string{"swarm", "join", "--token", strings.TrimSpace(token), a.Addr}
	}
	c.Step("nodes that also missed a rotation of the authority need the token of their role", func() {
		c.Lab.PowerOff(m, w)
		c.printsSoon(a, m.Name+" Down", "node", "ls", "--format", "{{.Hostname}} {{.Status}}")
		replaced := join("worker")
		old := c.issuer(a, a.Name)
		c.Run(a, "swarm", "ca", "--rotate", "--detach")
		netlab.Eventually(t, 20*time.Second, "the others have certificates of the new root", func() error {
			if c.issuer(a, a.Name) == old || c.issuer(a, b.Name) == old {
				return errors.New("one has the old issuer")
			}
			return nil
		})
		monthsPass()
		areBack(a, b)
		c.Lab.PowerOn(m, w)
		advises(w, "dhow swarm join-token worker")
		c.printsSoon(w, "was replaced", replaced...)
		c.printsSoon(m, "join-token manager` prints", join("worker")...)
		netlab.Eventually(t, 20*time.Second, "the token is accepted", func() error { return w.Try(join("worker")...).Err() })
		areBack(w)
		hasData()
	})
	c.Step("a removed node does not get its ID back", func() {
		c.Run(a, "node", "rm", "--force", m.Name)
		c.printsSoon(m, "was removed", join("manager")...)
	})
}

func TestRemovalAndDemotionOutliveCertificates(t *testing.T) {
	t.Parallel()
	c := New(t, "a machine with an expired certificate learns that it was demoted or removed meanwhile", 3, 0, "busybox")
	a, b, late := c.Hosts[0], c.Hosts[1], c.Hosts[2]
	c.Compose(`name: shop
services:
  agent: {image: busybox, command: sleep 100000, init: true, restart: always, deploy: {mode: global}}
`)
	c.Run(a, "up", "--wait")
	misses := func(offset time.Duration, command ...string) {
		late.Kill()
		c.printsSoon(a, late.Name+" Down", "node", "ls", "--format", "{{.Hostname}} {{.Status}}")
		c.Run(a, command...)
		setClocks(offset, c.Hosts...)
		c.certifiedAt(offset, a, b)
		late.Start()
	}
	c.Step("a demoted manager comes back as a worker", func() {
		misses(longOff, "node", "demote", late.Name)
		c.certifiedAt(longOff, late)
		if role := served(t, late).Subject.OrganizationalUnit[0]; role != "worker" {
			t.Errorf("its certificate is for a %s", role)
		}
		c.printsSoon(late, "false", "system", "info", "--format", "{{.Swarm.ControlAvailable}}")
		c.Runs(30*time.Second, "shop", "agent", 1, late)
	})
	c.Step("a removed node stops its containers", func() {
		misses(2*longOff, "node", "rm", "--force", late.Name)
		c.printsSoon(late, "was removed", "system", "info", "--format", "{{.Swarm.Error}}")
		netlab.Eventually(t, 30*time.Second, "nothing runs there", func() error {
			if len(processes(late, "shop", "agent")) > 0 {
				return errNotYet
			}
			return nil
		})
	})
}
