package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

// diskStack keeps its database on a worker, so that its machine can be switched off.
const diskStack = `
name: shop
services:
  db:
    image: busybox
    command: [sleep, "1000000"]
    stop_signal: SIGKILL
    restart: always
    network_mode: host
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.role == worker]}}
volumes: {data: {}}
`

// disks is a cluster of one manager and two workers with diskStack.
type disks struct {
	*C
	manager, a, b *netlab.Host
}

func newDisks(t *testing.T, sentence string) disks {
	c := New(t, sentence, 1, 2, "busybox:latest")
	c.Compose(diskStack)
	return disks{c, c.Hosts[0], c.Hosts[1], c.Hosts[2]}
}

// prints waits until the output of a command on the manager matches a pattern.
func (d disks) prints(pattern string, args ...string) {
	d.Helper()
	netlab.Eventually(d, 30*time.Second, fmt.Sprintf("%v prints %q", args, pattern), func() error {
		r := d.Try(d.manager, args...)
		if r.Code != 0 || !regexp.MustCompile(pattern).MatchString(r.Stdout) {
			return fmt.Errorf("%s%s%s", r.Stdout, r.Stderr, d.Try(d.manager, "ps", "-a", "--format", "{{.Node}} {{.Message}}").Stdout)
		}
		return nil
	})
}

// sees waits until the database runs on a volume with just this file, or none.
func (d disks) sees(file string) {
	d.Helper()
	d.prints(`^`+file+`\s*$`, "exec", "-T", "db", "ls", "/data")
}

func (d disks) waits(pattern string) {
	d.Helper()
	d.prints(pattern, "ps", "-a", "--format", "{{.Message}}")
}

// create makes the stack's volume on a host, with one file.
func (d disks) create(h *netlab.Host, file string) {
	d.Helper()
	d.Run(h, "volume", "create", "--node", "self", "shop_data")
	if err := os.WriteFile(d.path(h, file), []byte(file), 0o600); err != nil {
		d.Fatal(err)
	}
}

func (d disks) path(h *netlab.Host, file string) string {
	return filepath.Join(h.DataDir, "volumes", "shop_data", "_data", file)
}

func (d disks) has(h *netlab.Host, file string) bool {
	_, err := os.Stat(d.path(h, file))
	return err == nil
}

func TestVolumesBelongToTheirDisk(t *testing.T) {
	t.Parallel()
	d := newDisks(t, "a service waits for the disk with its volume, and follows it to a new node")
	d.Step("a new leader knows the volume of a machine that is off", func() {
		d.prints(`(?s)(Ready.*){3}`, "node", "ls")
		d.create(d.a, "real")
		d.a.PowerOff()
		d.manager.Kill()
		d.manager.Start()
		d.prints(d.a.Name+` +Down`, "node", "ls")
		d.Try(d.manager, "up", "-d", "--wait", "--wait-timeout", "3") // it cannot succeed
		d.waits("volume shop_data .*start " + d.a.Name)
		d.a.PowerOn()
		d.sees("real")
	})
	d.Step("the machine leaves and joins again, while another has a copy of its volumes", func() {
		d.b.Stop()
		if err := d.b.Exec("cp", "-a", filepath.Join(d.a.DataDir, "volumes", "shop_data"), filepath.Join(d.b.DataDir, "volumes")).Err(); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(d.path(d.b, "real"), d.path(d.b, "stale")); err != nil {
			t.Fatal(err)
		}
		d.b.Start()
		d.prints("unused copy", "volume", "ls")
		d.Run(d.a, "swarm", "leave")
		d.waits("join its machine again.*dhow volume adopt shop_data --node " + d.b.Name)
		d.a.Join(d.manager, "worker")
		d.sees("real")
	})
	snapshot := filepath.Join(t.TempDir(), "state.snap")
	d.Run(d.manager, "swarm", "snapshot", "save", snapshot)
	d.Step("it joins again while its old node is listed as down", func() {
		d.Lab.Isolate(d.a)
		d.Run(d.a, "swarm", "leave", "--force")
		d.waits("start " + d.a.Name + ".*dhow volume adopt")
		d.prints("used by services; node is down", "volume", "ls")
		d.Lab.Heal()
		d.a.Join(d.manager, "worker")
		d.sees("real")
	})
	d.Step("a snapshot from before that is restored", func() {
		d.Run(d.manager, "swarm", "snapshot", "restore", "--force", snapshot)
		d.prints("used by services; node "+d.a.NodeID(), "volume", "ls")
		d.sees("real")
	})
	d.Step("the machine boots without the volume", func() {
		d.prints("shop_data", "volume", "rm", "--node", d.b.Name, "shop_data")
		d.a.PowerOff()
		if err := os.RemoveAll(filepath.Join(d.a.DataDir, "volumes")); err != nil {
			t.Fatal(err)
		}
		d.a.PowerOn()
		d.waits("volume shop_data is missing from the disk of .*dhow volume rm --force shop_data")
		if d.has(d.a, "") || d.has(d.b, "") {
			t.Error("an empty volume was created")
		}
		d.Run(d.b, "volume", "rm", "--force", "shop_data")
		d.sees("")
	})
}

func TestTwoVolumesOfOneName(t *testing.T) {
	t.Parallel()
	d := newDisks(t, "the user chooses between two volumes of one name, and down -v asks about the other")
	d.Step("a joining machine brings the volume, and up follows at once", func() {
		d.Run(d.a, "swarm", "leave")
		d.create(d.a, "first")
		d.a.Join(d.manager, "worker")
		d.Run(d.manager, "up", "-d", "--wait")
		d.sees("first")
	})
	d.Step("ls shows both, and adopt moves the service", func() {
		if r := d.Try(d.b, "volume", "adopt", "shop_data"); r.Code == 0 {
			t.Error("adopted a volume that the node does not have")
		}
		d.create(d.b, "second")
		d.prints(`SIZE +LAST USED.*\nshop_data +`+d.a.Name+` .*B +in use +used by services\nshop_data +`+d.b.Name+` .*B .* ago +unused copy`, "volume", "ls")
		d.Run(d.a, "volume", "adopt", "shop_data", "--node", d.b.Name)
		d.sees("second")
	})
	d.Step("down -v in a pipe keeps the other copy, also the second time", func() {
		for range 2 {
			netlab.Eventually(t, 30*time.Second, "down -v has reached both nodes", func() error {
				r := d.Try(d.a, "down", "-v")
				if !regexp.MustCompile("shop_data on "+d.a.Name+".* stays").MatchString(r.Stderr) || !d.has(d.a, "first") || d.has(d.b, "") {
					return fmt.Errorf("exit code %d: %s", r.Code, r.Stderr)
				}
				return nil
			})
		}
	})
	d.Step("on a terminal it asks", func() {
		for _, answer := range []string{"n", "y"} {
			p := d.a.Launch(d.Dir, true, "down", "-v")
			p.Says("[y/N]")
			p.Type(answer + "\n")
			if p.Wait() != 0 || d.has(d.a, "first") != (answer == "n") {
				t.Fatalf("after %q: %s", answer, p.Output())
			}
		}
	})
	d.Step("an import into one of two empty volumes decides between them", func() {
		archive := filepath.Join(t.TempDir(), "data.tar")
		if err := d.b.Exec("tar", "-cf", archive, "-C", d.Dir, "compose.yaml").Err(); err != nil {
			t.Fatal(err)
		}
		d.Run(d.a, "volume", "create", "--node", "self", "shop_data")
		d.Run(d.a, "volume", "create", "--node", d.b.Name, "shop_data")
		d.Run(d.b, "volume", "import", "--node", "self", "shop_data", "-i", archive)
		d.Run(d.manager, "up", "-d", "--wait")
		d.sees("compose.yaml")
		d.Run(d.manager, "down")
	})
	d.Step("down -v removes the volumes of a global service on all nodes", func() {
		d.Compose(strings.Replace(diskStack, "deploy: {", "deploy: {mode: global, ", 1))
		defer d.Compose(diskStack)
		d.Run(d.manager, "up", "-d", "--wait")
		netlab.Eventually(t, 30*time.Second, "down -v has reached both nodes", func() error {
			if r := d.Try(d.manager, "down", "-v"); r.Code != 0 || d.has(d.a, "") || d.has(d.b, "") {
				return fmt.Errorf("exit code %d: %s", r.Code, r.Stderr)
			}
			return nil
		})
	})
	d.Step("rm --force gives up the volume of a node that is down", func() {
		d.create(d.b, "third")
		d.Run(d.manager, "up", "-d", "--wait")
		d.sees("third")
		d.b.PowerOff()
		d.waits("start " + d.b.Name)
		d.Run(d.manager, "volume", "rm", "--force", "shop_data")
		d.sees("")
		d.b.PowerOn()
		d.prints(d.b.Name+" .*unused copy", "volume", "ls")
	})
}

func TestADiskFromBeforeItsVolume(t *testing.T) {
	t.Parallel()
	c := New(t, "a machine that was set back does not create the volume of its task again", 1, 1, "busybox:latest")
	c.Compose(diskStack)
	d := disks{C: c, manager: c.Hosts[0], a: c.Hosts[1]}
	d.a.PowerOff()
	before := d.a.CopyDisk()
	d.a.PowerOn()
	d.prints(`(?s)(Ready.*){2}`, "node", "ls")
	d.create(d.a, "real")
	d.Run(d.manager, "up", "-d", "--wait")
	d.a.PowerOff()
	after := d.a.CopyDisk()
	d.a.RestoreDisk(before)
	d.a.PowerOn()
	d.waits("volume shop_data is missing from the disk")
	if d.has(d.a, "") {
		t.Error("an empty volume was created")
	}
	d.a.PowerOff()
	d.a.RestoreDisk(after)
	d.a.PowerOn()
	d.sees("real")
	d.Step("a service with a relative host path follows its machine to a new node", func() {
		d.Compose(strings.NewReplacer(`"data:/data"`, `"data:/data", ".:/project:ro"`, "node.role == worker", "").Replace(diskStack))
		d.Run(d.a, "up", "-d", "--wait")
		d.Run(d.a, "swarm", "leave")
		d.a.Join(d.manager, "worker")
		d.sees("real")
	})
}
