package netlab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// PowerOff cuts the machine's power. See Lab.PowerOff.
func (h *Host) PowerOff() {
	h.t.Helper()
	h.lab.PowerOff(h)
}

// PowerOn boots the machine. Its daemon gets the flags of its last start.
func (h *Host) PowerOn() {
	h.t.Helper()
	h.Start(h.flags...)
}

// PowerOff cuts the power of machines at the same moment. Their links go silent, their
// processes die, and what the kernel held for them is gone. Unlike in a real power cut,
// data that was written but not synced survives.
func (l *Lab) PowerOff(hosts ...*Host) {
	l.t.Helper()
	for _, h := range hosts {
		if h.running() {
			h.Pause() // it must not react to the loss of the others
		}
	}
	for _, h := range hosts {
		h.plug(false) // before the kill, so that no peer receives a reset
	}
	l.each(hosts, func(h *Host) {
		h.Kill()
		h.killProcesses()
		h.dropCgroups()
		h.clearRunDir()
		h.clearNetwork()
	})
}

// PowerOn boots machines side by side.
func (l *Lab) PowerOn(hosts ...*Host) {
	l.t.Helper()
	l.each(hosts, (*Host).PowerOn)
}

// each calls f for all hosts concurrently and ends the test if it has failed.
func (l *Lab) each(hosts []*Host, f func(*Host)) {
	var wg sync.WaitGroup
	for _, h := range hosts {
		wg.Go(func() { f(h) })
	}
	wg.Wait()
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// plug connects the machine to the switch or disconnects it.
func (h *Host) plug(in bool) {
	if h.unplugged != in {
		return
	}
	h.unplugged = !in
	if in {
		h.lab.ip("-n", h.lab.bridge, "link", "set", h.port, "master", "sw")
		h.IP("neigh", "flush", "all")
	} else {
		h.lab.ip("-n", h.lab.bridge, "link", "set", h.port, "nomaster")
	}
}

// killProcesses kills the host's shims, then its runtimes and containers. In this order
// no shim records an exit code.
func (h *Host) killProcesses() {
	Eventually(h.t, 5*time.Second, "the processes of "+h.Name+" have ended", func() error {
		pids := slices.Concat(h.Shims(), h.runtimes(), h.containerProcesses())
		for _, pid := range pids {
			if err := unix.Kill(pid, unix.SIGKILL); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
		if len(pids) > 0 {
			return fmt.Errorf("%v are left", pids)
		}
		return nil
	})
}

// runtimes returns the runc processes that work in the host's run directory.
func (h *Host) runtimes() (pids []int) {
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		line, _ := os.ReadFile(dir + "/cmdline")
		if strings.Contains(string(line), "\x00--root\x00"+h.RunDir+"/") {
			pid, _ := strconv.Atoi(filepath.Base(dir))
			pids = append(pids, pid)
		}
	}
	return pids
}

// containerProcesses returns the processes in the host's cgroups. It thaws the groups,
// because cgroup v1 delivers no signal to a frozen process.
func (h *Host) containerProcesses() (pids []int) {
	visit := func(path string, _ fs.DirEntry, _ error) error { // groups vanish during the walk
		switch filepath.Base(path) {
		case "freezer.state":
			_ = os.WriteFile(path, []byte("THAWED"), 0)
		case "cgroup.procs":
			list, _ := os.ReadFile(path)
			for field := range strings.FieldsSeq(string(list)) {
				if pid, _ := strconv.Atoi(field); pid > 0 {
					pids = append(pids, pid)
				}
			}
		}
		return nil
	}
	for _, mark := range h.marks {
		for _, dir := range groupsOf(mark) {
			_ = filepath.WalkDir(dir, visit)
		}
	}
	slices.Sort(pids)
	return slices.Compact(pids)
}

// clearRunDir detaches the host's mounts and removes its run directory.
func (h *Host) clearRunDir() {
	// The mount table is not read atomically, and other tests change it.
	for left := h.mounts(); len(left) > 0; left = h.mounts() {
		for _, mount := range slices.Backward(left) {
			err := unix.Unmount(strings.TrimPrefix(mount, "mount "), unix.MNT_DETACH)
			if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
				h.t.Fatalf("un%s: %v", mount, err)
			}
		}
	}
	if err := os.RemoveAll(h.RunDir); err != nil {
		h.t.Fatal(err)
	}
}

// clearNetworkScript removes all links but the machine's own, and dhow's routing rules and
// tables. Links of containers may vanish by themselves meanwhile.
const clearNetworkScript = `
for link in $(ip -o link | sed -E 's/^[0-9]+: ([^:@]+).*/\1/' | grep -vxE 'lo|eth[01]'); do ip link set "$link" group 68; done
ip link del group 68
for family in -4 -6; do ip $family rule flush protocol 68; ip $family route flush table all proto 68; done
nft list tables | sed -n '/ dhow_/s/^/delete /p' | nft -f -`

func (h *Host) clearNetwork() {
	err := errors.Join(h.Exec("sh", "-c", clearNetworkScript).Err(), Inside("/run/netns/"+h.NetNS, flushConntrack))
	if err != nil {
		h.t.Fatal(err)
	}
}

// flushConntrack forgets the tracked connections of the thread's network namespace.
func flushConntrack() error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	const ctDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2 // without attributes it means all
	msg := make([]byte, unix.SizeofNlMsghdr+4)
	binary.NativeEndian.PutUint32(msg, uint32(len(msg)))
	binary.NativeEndian.PutUint16(msg[4:], ctDelete)
	binary.NativeEndian.PutUint16(msg[6:], unix.NLM_F_REQUEST)
	return unix.Sendto(fd, msg, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
}
