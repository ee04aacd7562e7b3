package oci

import (
	"fmt"
	"math"
	"path"
	"slices"
	"sort"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/stack"
)

// rlimits by the name that people write.
var rlimits = map[string]int{
	"as": unix.RLIMIT_AS, "core": unix.RLIMIT_CORE, "cpu": unix.RLIMIT_CPU, "data": unix.RLIMIT_DATA,
	"fsize": unix.RLIMIT_FSIZE, "locks": unix.RLIMIT_LOCKS, "memlock": unix.RLIMIT_MEMLOCK,
	"msgqueue": unix.RLIMIT_MSGQUEUE, "nice": unix.RLIMIT_NICE, "nofile": unix.RLIMIT_NOFILE,
	"nproc": unix.RLIMIT_NPROC, "rss": unix.RLIMIT_RSS, "rtprio": unix.RLIMIT_RTPRIO,
	"rttime": unix.RLIMIT_RTTIME, "sigpending": unix.RLIMIT_SIGPENDING, "stack": unix.RLIMIT_STACK,
}

// nofile is what a container may have open unless told otherwise: what systemd
// gives every service. Some programs walk through all that they may have, so
// that the daemon's own million would cost them seconds and gigabytes.
var nofile = Rlimit{Soft: 1024, Hard: 524288}

// rlimits of the process. Without CAP_SYS_RESOURCE nothing can be raised above
// the hard limit that the daemon itself has.
func (b *builder) rlimits() error {
	explicit := slices.ContainsFunc(b.in.Spec.Ulimits, func(u stack.Ulimit) bool { return u.Name == "nofile" })
	if !explicit && !b.in.Inherit {
		own := nofile
		if have, ok := b.in.Facts.Rlimits["nofile"]; ok && !b.in.Facts.SysResource {
			own.Hard = min(own.Hard, have.Hard)
		}
		b.s.Process.Rlimits = append(b.s.Process.Rlimits, specs.POSIXRlimit{Type: "RLIMIT_NOFILE", Soft: min(own.Soft, own.Hard), Hard: own.Hard})
	}
	for _, u := range b.in.Spec.Ulimits {
		if _, ok := rlimits[u.Name]; !ok {
			return invalid("unknown ulimit %q", u.Name)
		}
		soft, hard := limit(u.Soft), limit(u.Hard)
		if soft > hard {
			return invalid("ulimit %s: soft limit %d is above the hard limit %d", u.Name, u.Soft, u.Hard)
		}
		if have, ok := b.in.Facts.Rlimits[u.Name]; ok && hard > have.Hard && !b.in.Facts.SysResource {
			b.warn(fmt.Sprintf("ulimit %s: the hard limit stays at %d: this daemon may not raise it", u.Name, have.Hard))
			hard, soft = have.Hard, min(soft, have.Hard)
		}
		b.s.Process.Rlimits = append(b.s.Process.Rlimits, specs.POSIXRlimit{
			Type: "RLIMIT_" + strings.ToUpper(u.Name), Soft: soft, Hard: hard,
		})
	}
	return nil
}

func limit(v int64) uint64 {
	if v < 0 {
		return math.MaxUint64
	}
	return uint64(v)
}

func (b *builder) oomScore() error {
	want := b.in.Spec.OOMScoreAdj
	if want == 0 && b.in.Inherit {
		return nil
	}
	if want < -1000 || want > 1000 {
		return invalid("oom_score_adj %d: want -1000 to 1000", want)
	}
	if lowest := b.in.Facts.OOMScoreAdj; want == 0 && lowest > 0 && !b.in.Facts.SysResource {
		return nil // nobody has asked for it
	} else if want < lowest && !b.in.Facts.SysResource {
		b.warn(fmt.Sprintf("oom_score_adj stays at %d: this daemon may not lower it", lowest))
		want = lowest
	}
	b.s.Process.OOMScoreAdj = ptr(want)
	return nil
}

// ipcSysctls belong to the IPC namespace.
var ipcSysctls = map[string]bool{
	"kernel.msgmax": true, "kernel.msgmnb": true, "kernel.msgmni": true, "kernel.sem": true, "kernel.shmall": true,
	"kernel.shmmax": true, "kernel.shmmni": true, "kernel.shm_rmid_forced": true,
}

// sysctls: those of a namespace that the container has for itself.
func (b *builder) sysctls() error {
	c := b.in.Spec
	out := map[string]string{}
	ownNet := b.hasNamespace(specs.NetworkNamespace) && !strings.HasPrefix(c.NetworkMode, "container:")
	if ownNet {
		out["net.ipv4.ip_unprivileged_port_start"] = "0"
		out["net.ipv4.ping_group_range"] = "0 2147483647"
	}
	if c.Domainname != "" && c.UTSMode != "host" {
		out["kernel.domainname"] = c.Domainname
	}
	names := make([]string, 0, len(c.Sysctls))
	for name := range c.Sysctls {
		names = append(names, name)
	}
	sort.Strings(names)
	for _, name := range names {
		if path.Clean(name) != name || strings.Contains(name, "..") {
			return invalid("sysctl %q", name)
		}
		switch {
		case strings.HasPrefix(name, "net."):
			if !ownNet {
				return invalid("sysctl %s: the container has no network namespace of its own", name)
			}
		case ipcSysctls[name] || strings.HasPrefix(name, "fs.mqueue."):
			if !b.hasNamespace(specs.IPCNamespace) || b.in.IPCNS != "" {
				return invalid("sysctl %s: the container has no IPC namespace of its own", name)
			}
		case name == "kernel.domainname" && c.UTSMode != "host":
		default:
			return invalid("sysctl %s is not a namespace's: it would change the host", name)
		}
		out[name] = c.Sysctls[name]
	}
	if len(out) > 0 {
		b.s.Linux.Sysctl = out
	}
	return nil
}
