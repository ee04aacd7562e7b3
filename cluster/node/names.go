package node

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/discovery"
	"github.com/dhow-project/dhow/runtime"
)

// lookup resolves host:port to IP:port addresses. The state holds only IP addresses,
// so that no dial waits for a name server.
func (n *Node) lookup(ctx context.Context, hostPort string) ([]string, error) {
	host, p, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, err
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return []string{hostPort}, nil
	}
	hosts, err := n.cfg.LookupHost(ctx, host)
	var addrs []string
	for _, h := range hosts {
		addrs = append(addrs, net.JoinHostPort(h, p))
	}
	return addrs, err
}

// isHostName reports whether the host in host:port is neither an IP address nor an interface.
func isHostName(hostPort string) bool {
	if _, err := netip.ParseAddr(hostOf(hostPort)); err == nil {
		return false
	}
	_, err := net.InterfaceByName(hostOf(hostPort))
	return err != nil
}

// resolveOwnName returns the address to advertise for this machine's name:port.
func (n *Node) resolveOwnName(ctx context.Context, name, current string) (string, error) {
	addrs, err := n.lookup(ctx, name)
	if err != nil {
		return "", fmt.Errorf("address %q: neither an IP address, an interface of this machine nor a host name: %w: %w", name, err, runtime.ErrInvalid)
	}
	return chooseOwnAddr(addrs, current, isLocalAddr), nil
}

// chooseOwnAddr prefers a local address, then the current one, then IPv4. It returns ""
// if others can reach none: many machines resolve their own name to 127.0.1.1. It keeps
// the family of current, because both ends of a tunnel need the same.
func chooseOwnAddr(addrs []string, current string, local func(host string) bool) string {
	addrs = slices.DeleteFunc(slices.Clone(addrs), func(a string) bool {
		return !net.ParseIP(hostOf(a)).IsGlobalUnicast() || current != "" && isIPv6(a) != isIPv6(current)
	})
	for _, preferred := range []func(string) bool{
		func(a string) bool { return local(hostOf(a)) },
		func(a string) bool { return a == current },
		func(a string) bool { return !isIPv6(a) },
	} {
		if slices.ContainsFunc(addrs, preferred) {
			addrs = slices.DeleteFunc(addrs, func(a string) bool { return !preferred(a) })
		}
	}
	if len(addrs) == 0 {
		return ""
	}
	return addrs[0]
}

// matchFamily gives a joining node an address of the managers' family, if a resolver
// and not the user chose the other one. Resolvers put IPv6 first.
func (n *Node) matchFamily(ctx context.Context, m *memberRecord, opt cluster.JoinOptions, p cluster.Certificates) {
	byName := m.Name != "" || opt.Advertise == "" && isHostName(opt.Remotes[0])
	if !byName || !isWildcard(m.Listen) || len(p.Managers) == 0 {
		return
	}
	var remote string
	for _, other := range p.Managers {
		if other.ID == p.Node {
			continue
		}
		if isIPv6(other.Addr) == isIPv6(m.Advertise) {
			return
		}
		remote = other.Addr
	}
	next, err := n.chooseAddrs(ctx, opt.Listen, "", remote)
	if err != nil {
		n.log.Warn("no address of the managers' family", "advertise", m.Advertise, "error", err)
		return
	}
	m.Listen, m.Gossip, m.Advertise, m.Own = next.Listen, next.Gossip, withPort(next.Advertise, m.Advertise), next.Own
}

// nameInterval is how often a node resolves its own name.
const nameInterval = 30 * time.Second

// followOwnName keeps the advertised address in step with this node's host name.
func (ms *membership) followOwnName(ctx context.Context) error {
	for {
		if err := ms.refreshOwnName(ctx); err != nil {
			ms.log.Debug("resolve the advertised name", "error", err)
		}
		if !sleep(ctx, nameInterval) {
			return ctx.Err()
		}
	}
}

func (ms *membership) refreshOwnName(ctx context.Context) error {
	m := ms.record()
	if m.Name == "" {
		return nil
	}
	at, err := ms.n.resolveOwnName(ctx, m.Name, m.Advertise)
	if err != nil || at == "" || at == m.Advertise {
		return err
	}
	if m.Own && !isLocalAddr(hostOf(at)) {
		return nil // the name server is behind
	}
	defer ms.client.Refresh()
	return ms.updateRecord(func(now *memberRecord) {
		if now.Name == m.Name {
			now.Advertise = at
			now.Interfaces = interfacesOf(now)
		}
	})
}

// saveNames stores the host names that the other managers gossip.
func (l *locator) saveNames() {
	m, g := l.ms.record(), l.ms.currentGossip()
	if g == nil {
		return
	}
	names := map[string]string{}
	for _, c := range m.Managers {
		name := m.Names[c.ID]
		if member, ok := g.Member(c.ID); ok {
			name = member.Meta.Name
		}
		if name != "" && c.ID != m.Node {
			names[c.ID] = name
		}
	}
	if maps.Equal(names, m.Names) {
		return
	}
	if err := l.ms.updateRecord(func(m *memberRecord) { m.Names = names }); err != nil {
		l.ms.log.Debug("remember the managers' names", "error", err)
	}
}

// searchNames visits the managers' names and the typed addresses while this node has no
// session. It has its own loop because a lookup may first wait out a dead name server,
// such as one that runs in this cluster.
func (l *locator) searchNames(ctx context.Context) error {
	var pace discovery.Pace
	for sleep(ctx, searchTick) {
		switch {
		case !l.lost():
			pace.Connected()
			l.saveNames()
		case pace.Due(time.Now(), l.seekers()):
			m := l.ms.record()
			l.visitAll(ctx, distinct(append(slices.Collect(maps.Values(m.Names)), m.Seeds...)))
		}
	}
	return ctx.Err()
}
