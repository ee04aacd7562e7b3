package port

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// When a peer's machine vanishes, the kernel retransmits for about 15 minutes.
// Keep-alive probes pause while data is in flight, and TCP_USER_TIMEOUT would also
// close connections to a slow reader. The watchdog therefore polls TCP_INFO for
// acknowledgements. A stopped or slow process counts as alive, because its kernel
// still acknowledges. Only HTTP needs this; Raft and gRPC have their own timeouts.
const (
	watchInterval = 2 * time.Second
	deadAfter     = 8 * time.Second // without progress while acknowledgements are due
)

// watchConn starts c's watchdog. Call it before c is shared.
func watchConn(c *Conn) {
	tcp, ok := c.raw.(*net.TCPConn)
	if !ok || c.proto != ProtoHTTP {
		return
	}
	var last tcpSample
	c.watchdog = time.AfterFunc(time.Hour, func() {
		if last = last.next(tcp, time.Now()); last.dead() {
			c.port.log.Info("connection closed: the other machine does not answer", "peer", c.peer.Node, "addr", c.raw.RemoteAddr())
			c.abort()
			return
		}
		if !c.released.Load() {
			c.watchdog.Reset(watchInterval)
		}
	})
	c.watchdog.Reset(watchInterval)
}

// tcpSample is one reading of a connection's TCP state.
type tcpSample struct {
	acked      uint64        // bytes the other kernel has acknowledged
	unacked    bool          // data is in flight
	zeroWindow bool          // the peer's buffer is full: it is slow, not dead
	silent     time.Duration // since the last acknowledgement
	since      time.Time     // when progress stopped with data in flight
	stuck      time.Duration // time without progress
}

func (s tcpSample) dead() bool {
	return s.unacked && s.stuck >= deadAfter && (!s.zeroWindow || s.silent >= deadAfter)
}

// next takes the next sample. A connection whose state is unreadable counts as alive.
func (s tcpSample) next(c *net.TCPConn, now time.Time) tcpSample {
	info := tcpInfo(c)
	if info == nil {
		return tcpSample{}
	}
	n := tcpSample{
		acked: info.Bytes_acked, unacked: info.Unacked > 0, zeroWindow: info.Snd_wnd == 0,
		silent: time.Duration(info.Last_ack_recv) * time.Millisecond, since: now,
	}
	if s.unacked && n.unacked && s.acked == n.acked {
		n.since = s.since
	}
	n.stuck = now.Sub(n.since)
	return n
}

// tcpInfo returns a connection's TCP_INFO, or nil on error.
func tcpInfo(c *net.TCPConn) (info *unix.TCPInfo) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil
	}
	err = raw.Control(func(fd uintptr) {
		info, _ = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	})
	if err != nil {
		return nil
	}
	return info
}
