package node

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/dhow-project/dhow/runtime"
)

// DefaultPort is the cluster port, the same as Docker Swarm's.
const DefaultPort = 2377

// DefaultGossipPort is where nodes gossip.
const DefaultGossipPort = 7946

// withDefaultPort turns an address or interface name, with or without a port, into
// host:port. It does not resolve an interface name, whose address may change.
func withDefaultPort(s string, port int) (string, error) {
	host, p := s, strconv.Itoa(port)
	if h, given, err := net.SplitHostPort(s); err == nil {
		host, p = h, given
	}
	host = strings.Trim(host, "[]")
	if n, err := strconv.ParseUint(p, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("address %q: port %q is not between 1 and 65535: %w", s, p, runtime.ErrInvalid)
	}
	if host == "" {
		return "", fmt.Errorf("address %q: neither an IP address nor an interface: %w", s, runtime.ErrInvalid)
	}
	return net.JoinHostPort(host, p), nil
}

// resolve replaces an interface name in host:port with its current address.
func resolve(hostPort string) (string, error) {
	host, p, err := net.SplitHostPort(hostPort)
	if err != nil {
		return "", fmt.Errorf("address %q: %w: %w", hostPort, err, runtime.ErrInvalid)
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return hostPort, nil
	}
	found, err := interfaceAddr(host)
	if err != nil {
		return "", fmt.Errorf("address %q: %w", hostPort, err)
	}
	return net.JoinHostPort(found, p), nil
}

// listenAddr normalises the user's listen address. "" means all addresses.
func listenAddr(s string) (string, error) {
	if s == "" {
		s = "0.0.0.0"
	}
	return withDefaultPort(s, DefaultPort)
}

func interfaceAddr(name string) (string, error) {
	i, err := net.InterfaceByName(name)
	if err != nil {
		return "", fmt.Errorf("neither an IP address nor an interface of this machine: %w", runtime.ErrInvalid)
	}
	addrs, err := i.Addrs()
	if err != nil {
		return "", err
	}
	if found := routableAddrs(addrs); len(found) > 0 {
		return found[0].String(), nil
	}
	return "", fmt.Errorf("interface %s has no address that another machine could reach: %w", name, runtime.ErrInvalid)
}

// routableAddrs returns the addresses that another machine can reach, IPv4 first.
func routableAddrs(addrs []net.Addr) []netip.Addr {
	var v4, v6 []netip.Addr
	for _, a := range addrs {
		p, err := netip.ParsePrefix(a.String())
		if err != nil || p.Addr().IsLoopback() || p.Addr().IsLinkLocalUnicast() || p.Addr().IsMulticast() {
			continue
		}
		if p.Addr().Is4() {
			v4 = append(v4, p.Addr())
		} else {
			v6 = append(v6, p.Addr())
		}
	}
	return append(v4, v6...)
}

// onlyAddr returns the address of the host's only external interface. If there are
// several, the user must choose. Interfaces that ours accepts are skipped.
func onlyAddr(ours func(name string) bool) (string, error) {
	list, err := net.Interfaces()
	if err != nil {
		return "", err
	}
	var found []string
	for _, i := range list {
		if i.Flags&net.FlagUp == 0 || i.Flags&net.FlagLoopback != 0 || ours != nil && ours(i.Name) {
			continue
		}
		addrs, err := i.Addrs()
		if err != nil {
			return "", err
		}
		if a := routableAddrs(addrs); len(a) > 0 {
			found = append(found, fmt.Sprintf("%s (%s)", a[0], i.Name))
		}
	}
	switch len(found) {
	case 1:
		addr, _, _ := strings.Cut(found[0], " ")
		return addr, nil
	case 0:
		return "", fmt.Errorf("this machine has no address that others could reach; give one with --advertise-addr: %w", runtime.ErrInvalid)
	}
	return "", fmt.Errorf("this machine has several addresses, %s: say which the others shall use with --advertise-addr: %w", strings.Join(found, ", "), runtime.ErrInvalid)
}

// sourceAddr returns the local address of the route to addr. It sends no packet.
func sourceAddr(ctx context.Context, addr string) (string, error) {
	c, err := new(net.Dialer).DialContext(ctx, "udp", addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	host, _, err := net.SplitHostPort(c.LocalAddr().String())
	return host, err
}

// isWildcard reports whether the host in host:port is the unspecified address.
func isWildcard(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	ip := net.ParseIP(host)
	return err == nil && ip != nil && ip.IsUnspecified()
}

// isIPv6 reports whether host:port is an IPv6 address.
func isIPv6(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	ip, err2 := netip.ParseAddr(host)
	return err == nil && err2 == nil && ip.Is6() && !ip.Is4In6()
}

// withPort combines the host of one address with the port of another.
func withPort(hostOf, portOf string) string {
	host, _, err := net.SplitHostPort(hostOf)
	_, p, err2 := net.SplitHostPort(portOf)
	if err != nil || err2 != nil {
		return portOf
	}
	return net.JoinHostPort(host, p)
}

// isLocalAddr reports whether an interface of this machine has the address.
func isLocalAddr(host string) bool {
	ip := net.ParseIP(host)
	addrs, err := net.InterfaceAddrs()
	if err != nil || ip == nil {
		return true
	}
	return slices.ContainsFunc(addrs, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}
