package netlab

import (
	"net"
	"strings"
)

// Hosts makes n machines and starts their daemons with further flags.
func (l *Lab) Hosts(n int, flags ...string) []*Host {
	l.t.Helper()
	hosts := make([]*Host, n)
	for i := range hosts { // one after the other: namespaces get their numbers in order
		hosts[i] = l.newHost("")
	}
	preload(hosts, l.images, flags)
	l.each(hosts, func(h *Host) { h.Start(flags...) })
	return hosts
}

// Cluster makes hosts that are one cluster: managers first, then workers.
func (l *Lab) Cluster(managers, workers int, flags ...string) []*Host {
	l.t.Helper()
	hosts := l.Hosts(managers+workers, flags...)
	hosts[0].Dhow("swarm", "init", "--advertise-addr", hosts[0].Addr)
	for i, h := range hosts[1:] {
		role := "manager"
		if i+1 >= managers {
			role = "worker"
		}
		h.Join(hosts[0], role)
	}
	return hosts
}

// Token asks a manager for a join token.
func (h *Host) Token(role string) string {
	h.t.Helper()
	return strings.TrimSpace(h.Dhow("swarm", "join-token", "--quiet", role))
}

// Join makes the host part of another's cluster, as "manager" or "worker".
func (h *Host) Join(other *Host, role string) {
	h.t.Helper()
	h.Dhow("swarm", "join", "--token", other.Token(role), net.JoinHostPort(other.Addr, "2377"))
}

// NodeID is the host's ID in its cluster.
func (h *Host) NodeID() string {
	h.t.Helper()
	return strings.TrimSpace(h.Dhow("node", "inspect", "self", "--format", "{{.ID}}"))
}
