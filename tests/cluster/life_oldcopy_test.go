package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

// logsSoon waits for a line in a daemon's log.
func (c *C) logsSoon(h *netlab.Host, want string) {
	c.Helper()
	netlab.Eventually(c, time.Minute, h.Name+" logs "+want, func() error {
		if !strings.Contains(h.DaemonLog(), want) {
			return os.ErrNotExist
		}
		return nil
	})
}

// storeLabel labels the first host and waits until the given managers have applied it.
func (c *C) storeLabel(key string, managers ...*netlab.Host) {
	c.Helper()
	netlab.Eventually(c, time.Minute, "label "+key+" is stored", func() error {
		return managers[0].Try("node", "update", "--label-add", key+"=1", c.Hosts[0].Name).Err()
	})
	for _, h := range managers {
		c.labelsWith(h, key)
	}
}

// storeNetwork creates a network as soon as there is a leader.
func (c *C) storeNetwork(name string, h *netlab.Host) {
	c.Helper()
	netlab.Eventually(c, time.Minute, "network "+name+" exists", func() error {
		h.Try("network", "create", "--driver", "overlay", name) // an earlier attempt may have succeeded
		return h.Try("network", "inspect", name).Err()
	})
}

// labelsWith waits until a manager's own state has a label, and returns all of them.
func (c *C) labelsWith(h *netlab.Host, key string) string {
	c.Helper()
	return c.printsSoon(h, key, "node", "inspect", "--stale", "--format", "{{.Spec.Labels}}", c.Hosts[0].Name)
}

// generationOf returns what a manager's disk remembers of a node's disk, or of its "own".
func generationOf(node string, on *netlab.Host) (n int) {
	data, _ := os.ReadFile(filepath.Join(on.DataDir, "cluster", "generations.json")) // missing at first
	_, rest, _ := strings.Cut(string(data), `"`+node+`":`)
	_, _ = fmt.Sscanf(rest, "%d", &n)
	return n
}

func TestAManagerIsPutBackToAnOldCopy(t *testing.T) {
	t.Parallel()
	c := New(t, "an old copy of a manager does not vote, and what it does lose is reported and saved", 3, 0)
	n1, n2, n3 := c.Hosts[0], c.Hosts[1], c.Hosts[2]
	c.storeLabel("first", n1, n2, n3)
	id := n2.NodeID()
	c.Step("a manager that was off recognises the copy", func() {
		n2.Kill()
		image, copied := n2.CopyDisk(), generationOf(id, n2)
		n2.Start()
		netlab.Eventually(c, 90*time.Second, "the others know that it has started again", func() error {
			if n := generationOf(id, n3); n <= copied {
				return fmt.Errorf("generation %d", n)
			}
			return nil
		})
		n3.Kill()
		c.storeLabel("late", n1, n2)
		c.Lab.PowerOff(n1, n2)
		n2.RestoreDisk(image)
		c.Lab.PowerOn(n2, n3)
		out := c.printsSoon(n3, n2.Name+" was put back to an old copy, which may not vote; bring back "+n1.Name+",", "node", "ls")
		if !strings.Contains(out, "--force-new-cluster") {
			t.Errorf("no way out: %s", out)
		}
		c.logsSoon(n2, `ERROR msg="the data directory was put back`)
	})
	c.Step("with the third manager nothing is lost, and the copy is a manager as before", func() {
		n1.PowerOn()
		c.logsSoon(n2, "votes again")
		netlab.Eventually(c, time.Minute, "its disk no longer counts as old", func() error {
			if own, known := generationOf("own", n2), generationOf(id, n3); own < known {
				return fmt.Errorf("generation %d of %d", own, known)
			}
			return nil
		})
		c.labelsWith(n2, "late")
		c.labelsWith(n3, "late")
		if n2.NodeID() != id || strings.Contains(n1.DaemonLog()+n3.DaemonLog(), "the data directory was put back") {
			t.Error("the node has another ID, or a healthy manager was suspected")
		}
	})
	c.Step("where nobody can know, the manager with the lost change saves it and follows", func() {
		n3.Kill()
		image := n2.CopyDisk()
		c.storeNetwork("dropped", n1)
		c.storeLabel("dropped", n1, n2)
		c.Lab.PowerOff(n1, n2)
		n2.RestoreDisk(image)
		c.Lab.PowerOn(n2, n3)
		c.storeNetwork("after", n2)
		c.storeLabel("after", n2, n3)
		n1.PowerOn()
		c.printsSoon(n3, "changes lost", "node", "ls")
		c.storeLabel("together", n1, n2, n3)
		for _, h := range c.Hosts[1:] {
			if got, want := c.labelsWith(h, "together"), c.labelsWith(n1, "together"); got != want {
				t.Errorf("%s has %s, %s has %s", h.Name, got, n1.Name, want)
			}
		}
	})
	c.Step("the saved state can be restored", func() {
		loser, lost := n1, "dropped"
		if strings.Contains(c.labelsWith(n1, "together"), lost) { // its term was higher, and it won an election
			loser, lost = n3, "after"
		}
		c.logsSoon(loser, `ERROR msg="confirmed changes are cut away`)
		saved, _ := filepath.Glob(filepath.Join(loser.DataDir, "lost-state-*.snap"))
		if len(saved) != 1 {
			t.Fatalf("saved states: %v", saved)
		}
		netlab.Eventually(c, time.Minute, "the state is restored", func() error {
			return loser.Try("swarm", "snapshot", "restore", "--force", saved[0]).Err()
		})
		c.printsSoon(n2, lost, "network", "ls") // a restore keeps the nodes and their labels
	})
}

func TestAWorkerHasSeenMoreThanTheManager(t *testing.T) {
	t.Parallel()
	c := New(t, "the only manager goes on from an old copy, and its worker reports the loss", 1, 1)
	manager, worker := c.Hosts[0], c.Hosts[1]
	image := manager.CopyDisk()
	for i := range 30 { // more entries than a start adds
		c.Run(manager, "node", "update", "--label-add", fmt.Sprint("n=", i), worker.Name)
	}
	c.storeNetwork("late", worker)
	manager.PowerOff()
	manager.RestoreDisk(image)
	manager.PowerOn()
	c.logsSoon(worker, `ERROR msg="confirmed changes are lost`)
	c.shows(manager, worker.Name, "Ready Active")
}

func TestACopyOfTheOnceOnlyManagerIsNotFollowed(t *testing.T) {
	t.Parallel()
	c := New(t, "a copy from before the second manager leads by itself, but neither demotes nor removes anybody", 1, 1)
	first, second := c.Hosts[0], c.Hosts[1]
	id, image := first.NodeID(), first.CopyDisk()
	c.Run(first, "node", "promote", second.Name)
	netlab.Eventually(c, time.Minute, "the second manager remembers the first one's disk", func() error {
		if generationOf(id, second) == 0 {
			return os.ErrNotExist
		}
		return nil
	})
	c.printsSoon(first, "Reachable", "node", "ls")
	worker := c.Lab.Host()
	worker.Join(first, "worker")
	c.shows(worker, worker.Name, "Ready Active")
	c.storeLabel("late", first, second)
	c.printsSoon(worker, "Reachable", "node", "ls") // a worker asks no manager that is down
	c.Step("all three say what has happened", func() {
		first.PowerOff()
		first.RestoreDisk(image)
		first.PowerOn()
		warning := first.Name + " has data from when it was the only manager"
		c.logsSoon(second, warning)
		c.logsSoon(worker, warning)
		c.printsSoon(first, "manager with old data", "node", "ls")
		c.printsSoon(second, "whose state you want to keep", "info")
	})
	c.Step("the advice keeps the real state", func() {
		c.Run(second, "swarm", "init", "--force-new-cluster")
		c.labelsWith(second, "late")
		c.printsSoon(worker, "late", "node", "inspect", "--format", "{{.Spec.Labels}}", id)
		c.Run(first, "swarm", "leave", "--force")
		first.Join(second, "manager")
		c.printsSoon(first, "late", "node", "inspect", "--format", "{{.Spec.Labels}}", id)
	})
}
