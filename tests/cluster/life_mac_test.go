package cluster

import (
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

// returnAsStrangers restarts hosts with new MAC and IP addresses. Their clocks then
// show the real time plus offset.
func (c *C) returnAsStrangers(offset time.Duration, hosts ...*netlab.Host) {
	c.Helper()
	c.Lab.PowerOff(hosts...)
	for _, h := range hosts {
		h.RandomizeMAC()
		h.Readdress()
		h.SetClock(offset)
	}
	c.Lab.PowerOn(hosts...)
}

func TestAStackSurvivesRandomMACAddresses(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	c := New(t, "machines whose MAC addresses change at every boot run their stack again without a command", 3, 1, "busybox:latest")
	client, worker := c.Lab.Client(), c.Hosts[3]
	c.Compose(movingShop)
	c.Run(c.Hosts[0], "up", "--wait")
	c.Says(20*time.Second, worker, "db", "kept", "sh", "-c", "echo kept | tee /data/word")
	c.SameState()
	c.Step("all return, with expired certificates", func() {
		c.returnAsStrangers(year, c.Hosts...)
		c.reunited(c.Hosts...)
		c.servesWord(client, "kept")
	})
	c.Step("a manager and the worker return once more", func() {
		began := time.Now()
		c.returnAsStrangers(year, c.Hosts[0], worker)
		c.reunited(c.Hosts...)
		if time.Since(began) < 10*time.Second {
			t.Error("had these been clones, their originals would have had no head start")
		}
		c.servesWord(client, "kept")
	})
}

func TestTheOnlyManagerSurvivesRandomMACAddresses(t *testing.T) {
	t.Parallel()
	c := New(t, "a manager that has nobody to ask confirms itself, and on a routed network one command reaches its workers", 1, 2, "busybox:latest")
	manager, single := c.Hosts[0], c.Lab.Cluster(1, 0)[0]
	c.Compose(clonedStack)
	c.Run(manager, "up", "-d", "--wait")
	c.reunited(c.Hosts...)
	c.reunited(single)
	c.dropBroadcasts()
	c.returnAsStrangers(0, append(c.Others(), single)...)
	c.Run(manager, "swarm", "join", c.Hosts[1].Addr, c.Hosts[2].Addr)
	c.reunited(c.Hosts...)
	c.reunited(single)
	c.servesPage(manager, "old")
}
