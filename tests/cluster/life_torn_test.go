package cluster

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

// refusedWhenTorn lists the files that stop the daemon. All others must heal.
var refusedWhenTorn = []struct {
	pattern string
	keep    int    // bytes; negative: counted from the end
	names   string // the path in the error, if not the file's own
	wayOut  string
}{
	{"cluster/raft/vote", -7, "", "the other managers send the state"},
	{"cluster/raft/wal-meta.db", 8192, "", "the other managers send the state"},
	{"cluster/raft/*.wal", 40, "cluster/raft", "the other managers send the state"},
	{"cluster/raft/snapshots/*/state.bin", -7, "cluster/raft/snapshots", "the other managers send the state"},
	{"cluster/raft/snapshots/*/meta.json", -7, "cluster/raft/snapshots", "the other managers send the state"},
	{"node/member.json", -7, "", "write this into it"},
	{"node/node.pem", -7, "", "issues itself a new certificate"},
	{"node/seal.json", -7, "", "every manager of a cluster has the same"},
	{"engine/container-key", -7, "", "give those secrets up"},
	{"images/meta.db", 8192, "", "volumes are kept"},
	{"images/snapshots/metadata.db", 8192, "", "volumes are kept"},
}

// payload matches the directories whose files belong to images and containers.
var payload = regexp.MustCompile(`/(images/(content|rootfs|snapshots/snapshots)|_data)$`)

// tear cuts a file short and returns a function that puts it back.
func (c *C) tear(path string, keep int) (mend func()) {
	c.Helper()
	data, err := os.ReadFile(path)
	if keep < 0 {
		keep = max(len(data)+keep, 0)
	}
	if err == nil {
		err = os.Truncate(path, int64(keep))
	}
	if err != nil {
		c.Fatal(err)
	}
	return func() {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			c.Fatal(err)
		}
	}
}

// refusal starts a daemon that must end at once, and returns its last line.
func (c *C) refusal(h *netlab.Host) string {
	r := h.TryWith(netlab.Input{Timeout: 30 * time.Second}, "daemon", "--data-dir", h.DataDir, "--run-dir", h.RunDir)
	text := strings.TrimSpace(r.Stderr)
	return text[strings.LastIndexByte(text, '\n')+1:]
}

func TestTornFilesHealOrAreRefused(t *testing.T) {
	t.Parallel()
	c := New(t, "every torn file of a manager heals, or is refused with its path and a way out that works", 1, 1, "busybox:latest")
	other, h := c.Hosts[0], c.Hosts[1]
	c.Run(other, "swarm", "init", "--force-new-cluster") // compacts the log, so that the next manager gets a snapshot
	c.Compose(`
name: torn
services:
  a: {image: busybox, command: [sh, -c, "echo up; exec sleep 1000"], stop_signal: SIGKILL, restart: always, configs: [c], volumes: ["data:/d"], deploy: {placement: {constraints: [node.hostname == ` + h.Name + `]}}}
volumes: {data: {}}
configs: {c: {content: sealed}}
`)
	c.Step("the only manager replaces a certificate that was moved away", func() {
		other.Stop()
		c.remove(filepath.Join(other.DataDir, "node", "node.pem"))
		other.Start()
		c.shows(h, h.Name, "Ready Active")
	})
	c.Run(other, "up", "-d", "--wait")
	c.Run(h, "exec", "-T", "a", "sh", "-c", "echo kept > /d/f")
	c.Run(other, "node", "promote", h.Name)
	c.logsSoon(h, "this node is a manager now")
	c.storeLabel("first", other, h)
	c.Run(h, "save", "-o", "image.tar", "busybox")
	h.PowerOff()

	refused := map[string]bool{}
	c.Step("files that cannot be rebuilt are refused", func() {
		for _, row := range refusedWhenTorn {
			paths, _ := filepath.Glob(filepath.Join(h.DataDir, row.pattern))
			if len(paths) == 0 {
				t.Errorf("there is no %s", row.pattern)
			}
			var mends []func()
			for _, path := range paths {
				refused[path], mends = true, append(mends, c.tear(path, row.keep))
			}
			said := c.refusal(h)
			if !strings.Contains(said, filepath.Join(h.DataDir, cmp.Or(row.names, row.pattern))) || !strings.Contains(said, row.wayOut) {
				t.Errorf("%s: the path or the way out is missing: %s", row.pattern, said)
			}
			for _, mend := range mends {
				mend()
			}
		}
	})
	c.Step("all others heal", func() {
		err := filepath.WalkDir(h.DataDir, func(path string, d fs.DirEntry, err error) error {
			if payload.MatchString(path) {
				return fs.SkipDir
			}
			if err == nil && d.Type().IsRegular() && !refused[path] {
				c.tear(path, -7)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		h.PowerOn()
		c.storeLabel("healed", other, h)
		c.printsSoon(h, "kept", "exec", "-T", "a", "cat", "/d/f")
	})
	c.Step("the ways out keep the node and its volume", func() {
		h.PowerOff()
		record := filepath.Join(h.DataDir, "node", "member.json")
		c.tear(record, -7)
		_, repair, _ := strings.Cut(c.refusal(h), "{")
		state, images := filepath.Join(h.DataDir, "cluster"), filepath.Join(h.DataDir, "images")
		if err := errors.Join(os.WriteFile(record, []byte("{"+repair), 0o600), os.Rename(state, state+".bad"), os.Rename(images, images+".bad")); err != nil {
			t.Fatal(err)
		}
		h.PowerOn()
		c.Run(h, "load", "-i", "image.tar")
		c.storeLabel("repaired", other, h)
		c.printsSoon(h, "kept", "exec", "-T", "a", "cat", "/d/f")
	})
}
