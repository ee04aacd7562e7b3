package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/internal/marker"
)

func TestMissingDataDirectoryIsNoticed(t *testing.T) {
	t.Parallel()
	s := Scenario(t, "a machine whose data is missing at boot does not start as a new one", "busybox")
	disk := s.DataDir + ".disk"
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	remembers := func(text string) (file string) {
		t.Helper()
		s.Until("a marker has "+text, func() error {
			r := s.Exec("grep", "-rlF", "--include=*.json", text, s.MarkerDir())
			file = strings.TrimSpace(r.Stdout)
			return r.Err()
		})
		return file
	}
	refused := func(words ...string) {
		t.Helper()
		daemon := []string{"daemon", "--data-dir", s.DataDir, "--run-dir", s.RunDir}
		for _, args := range [][]string{daemon, append(daemon, "--detach"), {"ls"}} {
			s.Refused(args, append(words, s.DataDir+" is missing")...)
		}
		if entries, _ := os.ReadDir(s.DataDir); len(entries) > 0 {
			t.Errorf("created %v", entries)
		}
	}
	s.Step("a single machine with a stack waits for its disk", func() {
		s.Compose("name: shop\nservices: {web: {image: busybox, scale: 0}}")
		s.Run("up", "-d")
		s.Stop()
		check(os.Rename(s.DataDir, disk))
		check(os.Mkdir(s.DataDir, 0o700))
		check(unix.Mount(disk, s.DataDir, "", unix.MS_BIND, ""))
		s.Start()
		s.Stop()
		check(unix.Unmount(s.DataDir, unix.MNT_DETACH))
		refused("ran stacks", "mount the disk on "+s.DataDir)
		check(os.Remove(s.DataDir))
		check(os.Rename(disk, s.DataDir))
		s.Start()
		s.Run("down")
	})
	var node, file string
	s.Step("a place that cannot be written is only a warning", func() {
		s.Stop()
		s.Env = []string{marker.Variable + "=" + filepath.Join(s.Write("file", ""), "markers")}
		s.Start()
		s.Run("swarm", "init", "--advertise-addr", s.Addr)
		node = s.NodeID()
		s.Stop()
		if !strings.Contains(s.DaemonLog(), "may go unnoticed") {
			t.Error("no warning")
		}
	})
	s.Step("a member without a marker gets one, and misses its directory", func() {
		s.Env = nil
		s.Start()
		file = remembers(node)
		s.PowerOff()
		check(os.Rename(s.DataDir, disk))
		refused("was node "+node+" of cluster ", "`rm "+file+"`")
		check(os.Rename(disk, s.DataDir))
		s.PowerOn()
		if now := s.NodeID(); now != node {
			t.Errorf("node %s came back as %s", node, now)
		}
	})
	s.Step("the command in the message starts anew", func() {
		s.PowerOff()
		check(os.RemoveAll(s.DataDir))
		check(os.Remove(file))
		s.PowerOn()
	})
	s.Step("init writes the marker, and leave removes it", func() {
		s.Run("swarm", "init", "--advertise-addr", s.Addr)
		remembers(s.NodeID())
		s.Run("swarm", "leave", "--force")
		s.Until("the marker is gone", func() error {
			if _, err := os.Stat(file); err == nil {
				return fmt.Errorf("%s exists", file)
			}
			return nil
		})
	})
}
