package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"
	"time"

	"github.com/dhow-project/dhow/runtime"
)

// newRecord says where this machine listens and where others reach it; remote is
// a node that it is to reach, "" if there is none yet. Both can be used now.
func (n *Node) newRecord(ctx context.Context, listen, advertise, remote string) (*memberRecord, error) {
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
	advertised, err := resolve(m.Advertise)
	if err != nil {
		return nil, err
	}
	switch {
	case isWildcard(advertised):
		return nil, fmt.Errorf("advertised address %q: others cannot reach that: %w", m.Advertise, runtime.ErrInvalid)
	case isWildcard(bind) && isIPv6(advertised) && !isIPv6(bind): // IPv4's all addresses are not all of them
		m.Listen = withPort("[::]:0", m.Listen)
		bind = m.Listen
	}
	m.Own = isLocalAddr(hostOf(advertised))
	m.Gossip = net.JoinHostPort(hostOf(bind), strconv.Itoa(n.cfg.GossipPort))
	return m, errors.Join(probeTCP(ctx, bind), probeTCPAndUDP(ctx, m.Gossip))
}

// advertiseAddr is the address that others are told.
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

// probeTCP reports why a TCP address cannot be listened on: better now than when
// half of a change has been made.
func probeTCP(ctx context.Context, addr string) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return bindError(addr, err)
	}
	return l.Close()
}

// probeTCPAndUDP is free for an address of gossip, which is also of UDP.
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

// gossipAdvertiseAddr is where others reach a member's gossip: at told, its address.
func (m *memberRecord) gossipAdvertiseAddr(advertised string) string {
	return withPort(advertised, m.Gossip)
}

// gossipBindAddr is where a member's gossip listens now.
func (m *memberRecord) gossipBindAddr() string {
	if bind, err := resolve(m.Listen); err == nil {
		return withPort(bind, m.Gossip)
	}
	return m.Gossip
}

// retryInterval is how long to wait before an address that could not be listened on
// is tried again: one that is not there yet, as when a network comes up late.
const retryInterval = 2 * time.Second
