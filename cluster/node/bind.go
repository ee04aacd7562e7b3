package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dhow-project/dhow/runtime"
)

// newRecord chooses the listen and advertise addresses and checks that the ports are
// free. remote is the address of a node to join, or "".
func (n *Node) newRecord(ctx context.Context, listen, advertise, remote string) (*memberRecord, error) {
	m, err := n.chooseAddrs(ctx, listen, advertise, remote)
	if err != nil {
		return nil, err
	}
	return m, errors.Join(probeTCP(ctx, withPort(m.Gossip, m.Listen)), probeTCPAndUDP(ctx, m.Gossip))
}

// chooseAddrs returns a record with the listen, advertise and gossip addresses.
func (n *Node) chooseAddrs(ctx context.Context, listen, advertise, remote string) (*memberRecord, error) {
	m := &memberRecord{}
	var err error
	if m.Listen, err = listenAddr(listen); err != nil {
		return nil, err
	}
	bind, err := resolve(m.Listen)
	if err != nil {
		return nil, err
	}
	if m.Advertise, err = n.advertiseAddr(ctx, m.Listen, bind, advertise, remote); err != nil {
		return nil, err
	}
	if isHostName(m.Advertise) {
		m.Name = m.Advertise
		if m.Advertise, err = n.addrForName(ctx, m.Name, bind, remote); err != nil {
			return nil, err
		}
	}
	advertised, err := resolve(m.Advertise)
	if err != nil {
		return nil, err
	}
	switch {
	case isWildcard(advertised):
		return nil, fmt.Errorf("advertised address %q: others cannot reach that: %w", m.Advertise, runtime.ErrInvalid)
	case isWildcard(bind) && isIPv6(advertised) && !isIPv6(bind): // 0.0.0.0 does not cover IPv6
		m.Listen = withPort("[::]:0", m.Listen)
		bind = m.Listen
	}
	m.Own = isLocalAddr(hostOf(advertised))
	m.Gossip = net.JoinHostPort(hostOf(bind), strconv.Itoa(n.cfg.GossipPort))
	return m, nil
}

// addrForName resolves an advertised name:port. If the name means only loopback on this
// machine, it chooses the address as if none had been given.
func (n *Node) addrForName(ctx context.Context, name, bind, remote string) (string, error) {
	if strings.EqualFold(hostOf(name), "localhost") {
		return "", fmt.Errorf("advertised address %q: others cannot reach that: %w", name, runtime.ErrInvalid)
	}
	at, err := n.resolveOwnName(ctx, name, "")
	if err != nil || at != "" {
		return at, err
	}
	if at, err = n.advertiseAddr(ctx, bind, bind, "", remote); err != nil {
		return "", fmt.Errorf("%s resolves to a loopback address here (see /etc/hosts); to keep the name, add --listen-addr INTERFACE: %w", hostOf(name), err)
	}
	return withPort(at, name), nil
}

// advertiseAddr chooses the address that other nodes will dial.
func (n *Node) advertiseAddr(ctx context.Context, listen, bind, advertise, remote string) (string, error) {
	_, p, err := net.SplitHostPort(bind)
	if err != nil {
		return "", err
	}
	var host string
	switch {
	case advertise != "":
		port, err := strconv.Atoi(p)
		if err != nil {
			return "", err
		}
		return withDefaultPort(advertise, port)
	case !isWildcard(bind):
		return listen, nil
	case remote != "":
		host, err = sourceAddr(ctx, remote)
	default:
		host, err = onlyAddr(n.cfg.Ours)
	}
	return net.JoinHostPort(host, p), err
}

// probeTCP checks that addr can be bound, so that Init and Join fail before they
// change anything.
func probeTCP(ctx context.Context, addr string) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return bindError(addr, err)
	}
	return l.Close()
}

// probeTCPAndUDP checks a gossip address, which needs both protocols.
func probeTCPAndUDP(ctx context.Context, addr string) error {
	if err := probeTCP(ctx, addr); err != nil {
		return err
	}
	l, err := new(net.ListenConfig).ListenPacket(ctx, "udp", addr)
	if err != nil {
		return bindError(addr, err)
	}
	return l.Close()
}

func bindError(addr string, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("listen for other nodes on %s: another program listens there: %w: %w", addr, runtime.ErrConflict, err)
	}
	return fmt.Errorf("listen for other nodes on %s: %w: %w", addr, runtime.ErrInvalid, err)
}

// gossipAdvertiseAddr combines the advertised host with the gossip port.
func (m *memberRecord) gossipAdvertiseAddr(advertised string) string {
	return withPort(advertised, m.Gossip)
}

// gossipBindAddr returns the address that gossip should bind now.
func (m *memberRecord) gossipBindAddr() string {
	if bind, err := m.resolve(m.Listen); err == nil {
		return withPort(bind, m.Gossip)
	}
	return m.Gossip
}

// retryInterval is the delay after a failed bind or request. An address may be
// missing at first because its network comes up late.
const retryInterval = 2 * time.Second
