package netlab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dhow-project/dhow/tests/images"
)

// Lab is a set of hosts on one switch, 10.77.0.0/24.
type Lab struct {
	t      testing.TB
	name   string
	bridge string // namespace of the switch
	root   string // of the source tree
	hosts  int
	with   string       // directory of the programs that new hosts run; "": those of the tree
	ports  []string     // of the switch, one for each machine
	cut    map[cut]bool // ways that are cut

	images     []string // see Preload
	inMemory   bool     // new hosts keep their files on a tmpfs
	smallDisks bool     // see SmallDisks
}

var labs atomic.Int32

// Root is the directory of go.mod: tests run in the directory of their package.
// The names of source files would not do, as -trimpath shortens them.
var Root = sync.OnceValue(func() string {
	dir, err := os.Getwd()
	for ; err == nil; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil || dir == filepath.Dir(dir) {
			break
		}
	}
	return dir
})

// New makes a lab with no hosts.
func New(t testing.TB) *Lab {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("NOT RUN: needs root (network namespaces, mounts, cgroups)")
	}
	for _, program := range []string{"ip", "nsenter", "runc"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("NOT RUN: needs %s (make deps)", program)
		}
	}
	l := &Lab{t: t, name: fmt.Sprintf("dhl%d-%d", os.Getpid(), labs.Add(1)), root: Root()}
	for _, b := range []string{"dhow", "dhow-shim"} {
		if _, err := os.Stat(l.bin(b)); err != nil {
			t.Skipf("NOT RUN: needs bin/%s (make build)", b)
		}
	}
	l.bridge = l.name + "-sw"
	l.ip("netns", "add", l.bridge)
	t.Cleanup(func() { run("ip", "netns", "del", l.bridge) })
	l.ip("-n", l.bridge, "link", "add", "sw", "type", "bridge")
	l.ip("-n", l.bridge, "link", "set", "sw", "up")
	return l
}

// Programs is the directory of ours.
func (l *Lab) Programs() string { return filepath.Dir(l.bin("dhow")) }

// bin is the path of one of our programs: bin of the tree, or DHOW_BIN.
func (l *Lab) bin(name string) string {
	if dir := os.Getenv("DHOW_BIN"); dir != "" {
		return filepath.Join(dir, name)
	}
	return filepath.Join(l.root, "bin", name)
}

// With makes hosts that are made from now on run the programs in a directory,
// those of another version for example; "" is ours.
func (l *Lab) With(programs string) { l.with = programs }

// namespace makes a namespace on the switch and returns its name and address.
func (l *Lab) namespace(kind string) (name, addr string) {
	l.t.Helper()
	l.hosts++
	name = fmt.Sprintf("%s-%s%d", l.name, kind, l.hosts)
	addr = fmt.Sprintf("10.77.0.%d", l.hosts)
	l.ip("netns", "add", name)
	l.t.Cleanup(func() { run("ip", "netns", "del", name) })
	port := fmt.Sprintf("p%d", l.hosts)
	l.ports = append(l.ports, port)
	l.ip("link", "add", "name", "eth0", "netns", name, "type", "veth", "peer", "name", port, "netns", l.bridge)
	l.ip("-n", l.bridge, "link", "set", port, "master", "sw", "up")
	l.ip("-n", name, "addr", "add", addr+"/24", "dev", "eth0")
	l.ip("-n", name, "link", "set", "eth0", "up")
	l.ip("-n", name, "link", "set", "lo", "up")
	return name, addr
}

func (l *Lab) ip(args ...string) {
	l.t.Helper()
	if out, err := run("ip", args...); err != nil {
		l.t.Fatalf("ip %s: %v: %s", strings.Join(args, " "), err, out)
	}
}

// pipe runs a program with input.
func (l *Lab) pipe(input, program string, args ...string) {
	l.t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		l.t.Fatalf("%s %s: %v: %s", program, strings.Join(args, " "), err, out)
	}
}

func run(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// Images returns the archives of refs and makes those that are missing.
func Images(t testing.TB, refs ...string) []string {
	t.Helper()
	dir := os.Getenv("DHOW_IMAGES")
	if dir == "" {
		dir = filepath.Join(Root(), "build", "images")
	}
	b := images.Builder{Dir: dir, Log: os.Stderr}
	paths, err := b.Build(context.Background(), refs...)
	if err != nil {
		t.Fatal(err)
	}
	return paths
}
