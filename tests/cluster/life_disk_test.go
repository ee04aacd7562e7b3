package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/tests/netlab"
)

func diskFullOn(h *netlab.Host) string { return "the disk of " + h.DataDir + " is full on " + h.Name }

// failsWithFullDisk checks that a command's error starts with the disk of a host.
func (c *C) failsWithFullDisk(full *netlab.Host, r netlab.Result) {
	c.Helper()
	if r.Code == 0 || !strings.Contains("\n"+r.Stderr, "\ndhow: "+diskFullOn(full)) {
		c.Errorf("exit code %d: %s", r.Code, r.Stderr)
	}
}

func (c *C) noDiskIsFull(h *netlab.Host) {
	c.Helper()
	netlab.Eventually(c, time.Minute, "no disk is listed as full", func() error {
		r := h.Try("node", "ls")
		if strings.Contains(r.Stdout, "disk full") {
			return fmt.Errorf("%s", r.Stdout)
		}
		return r.Err()
	})
}

// exhaustLog stores ever smaller configs until the log's preallocated room is used up.
func (c *C) exhaustLog(h *netlab.Host) {
	for size := 400 << 10; size > 10; size /= 16 {
		if err := os.WriteFile(filepath.Join(c.Dir, "config"), make([]byte, size), 0o600); err != nil {
			c.Fatal(err)
		}
		var last netlab.Result
		for i := 0; i < 500 && !strings.Contains(last.Stderr, "no space left"); i++ {
			last = c.Try(h, "config", "create", fmt.Sprint("c", size, "-", i), "config")
		}
		c.failsWithFullDisk(h, last)
	}
}

func TestAFullDiskIsNamed(t *testing.T) {
	t.Parallel()
	c := NewOn(netlab.New(t).SmallDisks(), t, "a full disk comes first in errors and shows in node ls until there is room", 1, 1, "busybox:latest")
	manager, worker := c.Hosts[0], c.Hosts[1]
	c.Compose(`
name: full
services:
  a: {image: busybox, command: [sleep, "1000"], stop_signal: SIGKILL, deploy: {placement: {constraints: [node.role == worker]}}}
`)
	c.Step("a worker runs out of space", func() {
		c.Run(worker, "save", "-o", "image.tar", "busybox")
		free := worker.FillDisk()
		c.printsSoon(manager, "disk full", "node", "ls")
		c.printsSoon(manager, worker.DataDir+" is full", "node", "inspect", worker.Name)
		c.printsSoon(worker, worker.DataDir+" is full", "info")
		c.failsWithFullDisk(worker, c.Try(worker, "volume", "create", "v"))
		c.failsWithFullDisk(worker, c.Try(worker, "load", "-i", "image.tar"))
		c.printsSoon(manager, diskFullOn(worker), "up", "-d")
		free()
		c.noDiskIsFull(manager)
		c.Runs(time.Minute, "full", "a", 1)
	})
	c.Step("a worker runs out of inodes", func() {
		var st unix.Statfs_t
		if err := unix.Statfs(worker.DataDir, &st); err != nil {
			t.Fatal(err)
		}
		limit := func(n uint64) {
			if err := unix.Mount("", worker.DataDir, "", unix.MS_REMOUNT, fmt.Sprint("nr_inodes=", n)); err != nil {
				t.Fatal(err)
			}
		}
		limit(st.Files - st.Ffree + 50)
		c.printsSoon(manager, "inodes free", "node", "ls")
		limit(st.Files)
		c.noDiskIsFull(manager)
	})
	var free, freeRest func()
	c.Step("the only manager cannot store anything", func() {
		spare := filepath.Join(manager.DataDir, "cluster", "raft", "spare")
		if err := os.Truncate(spare, 0); err != nil { // as if the log had used it up
			t.Fatal(err)
		}
		free = manager.FillDisk()
		c.remove(spare)
		c.exhaustLog(manager)
		c.printsSoon(manager, "disk full", "node", "ls")
	})
	c.Step("it boots like that", func() {
		manager.PowerOff()
		freeRest = manager.FillDisk()
		manager.PowerOn()
		for _, h := range c.Hosts {
			c.printsSoon(h, "disk full", "node", "ls")
		}
		c.printsSoon(worker, "dhow: "+diskFullOn(manager), "node", "update", "--label-add", "no=room", worker.Name)
	})
	c.Step("it goes on when there is room", func() {
		free()
		freeRest()
		c.storeLabel("room", manager)
		c.noDiskIsFull(worker)
	})
}
