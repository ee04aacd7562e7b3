package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/runtime"
)

// current returns the address that takes the place of a configured one: the address
// itself while the machine has it, and otherwise its successor on the same interface.
func (m *memberRecord) current(host string) string {
	name := m.Interfaces[host]
	if name == "" || isLocalAddr(host) {
		return host
	}
	gone, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	i, err := net.InterfaceByName(name)
	if err != nil {
		return host
	}
	addrs, _ := i.Addrs() // unreadable addresses count as none
	return successor(gone, routableAddrs(addrs)).String()
}

// successor returns the first address of the same family as gone, or else gone. A public
// address never replaces a private one, which may have been chosen to hide the ports.
func successor(gone netip.Addr, addrs []netip.Addr) netip.Addr {
	for _, a := range addrs {
		if a.Is4() == gone.Is4() && a.IsPrivate() == gone.IsPrivate() {
			return a
		}
	}
	return gone
}

// resolve returns the present IP:port of Listen or Advertise.
func (m *memberRecord) resolve(hostPort string) (string, error) {
	at, err := resolve(hostPort)
	if err != nil {
		return "", err
	}
	return withPort(net.JoinHostPort(m.current(hostOf(at)), "0"), at), nil
}

// interfacesOf returns the new value of m.Interfaces.
func interfacesOf(m *memberRecord) map[string]string {
	out := map[string]string{}
	for _, host := range []string{hostOf(m.Listen), hostOf(m.Advertise), m.DataPath} {
		addr, err := netip.ParseAddr(host)
		if err != nil {
			continue
		}
		i, _ := interfaceOf(addr)
		if name := cmp.Or(i.Name, m.Interfaces[host]); name != "" {
			out[host] = name
		}
	}
	return out
}

// interfaceOf finds the interface that has an address, whatever its name: br-lan and
// virbr0 may be the link between nodes.
func interfaceOf(addr netip.Addr) (net.Interface, bool) {
	if !isLocalAddr(addr.String()) { // saves a query for each container's interface
		return net.Interface{}, false
	}
	list, _ := net.Interfaces() // unreadable interfaces count as none
	for _, i := range list {
		if addrs, err := i.Addrs(); err == nil && slices.Contains(routableAddrs(addrs), addr) {
			return i, true
		}
	}
	return net.Interface{}, false
}

// reportedAddr returns the address in this node's last description.
func (ms *membership) reportedAddr() string {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.facts.Addr
}

// readdress replaces the configured addresses of a member. An empty argument keeps
// its setting. The listener and gossip follow by themselves.
func (ms *membership) readdress(ctx context.Context, listen, advertise, data string) error {
	if listen == "" && advertise == "" && data == "" {
		return nil
	}
	old := ms.record()
	next, err := ms.n.chooseAddrs(ctx, cmp.Or(listen, old.Listen), cmp.Or(advertise, old.Advertise), "")
	if err != nil {
		return err
	}
	if listen != "" && !isWildcard(next.Gossip) && !isLocalAddr(hostOf(next.Gossip)) {
		return fmt.Errorf("--listen-addr %s: no address of this machine: %w", listen, runtime.ErrInvalid)
	}
	if advertise == "" && withPort(next.Listen, old.Listen) != next.Listen {
		return fmt.Errorf("--listen-addr %s: another port needs --advertise-addr too: %w", listen, runtime.ErrInvalid)
	}
	if data, err = dataPath(data); err != nil {
		return err
	}
	moved := !isWildcard(next.Gossip) && hostOf(next.Gossip) != hostOf(ms.advertised(old))
	defer ms.client.Refresh()
	return ms.updateRecord(func(m *memberRecord) {
		m.Listen, m.DataPath = next.Listen, cmp.Or(data, m.DataPath)
		if advertise != "" {
			m.Advertise, m.Name, m.Own = next.Advertise, next.Name, next.Own
		} else if listen != "" && m.Own && moved { // nothing answers at the old address
			m.Advertise, m.Name = m.Listen, ""
		}
		m.Interfaces = interfacesOf(m)
	})
}
