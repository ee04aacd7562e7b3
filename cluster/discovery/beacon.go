package discovery

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// Link says where a Beacon sends and listens.
type Link struct {
	Name  string // of the interface
	Index int    // of the interface
	IPv6  bool   // use the all-nodes group instead of the IPv4 broadcast address
	Port  int    // UDP
}

// Beacon sends and receives announcements on one link.
type Beacon struct {
	codec     codec
	conn      net.PacketConn
	all       *net.UDPAddr
	receiving sync.WaitGroup
}

// Open listens on a link. Until Close, it calls heard for each announcement that was
// made with key, including its own.
func Open(link Link, key []byte, heard func(Announcement)) (*Beacon, error) {
	c, err := newCodec(key)
	if err != nil {
		return nil, err
	}
	b := &Beacon{codec: c, all: &net.UDPAddr{IP: net.IPv4bcast, Port: link.Port}}
	if link.IPv6 {
		b.all.IP = net.IPv6linklocalallnodes
	}
	if b.conn, err = listen(link); err != nil {
		return nil, fmt.Errorf("listen on %s of %s: %w", b.all, link.Name, err)
	}
	b.receiving.Go(func() { b.receive(heard) })
	return b, nil
}

// listen binds the broadcast or group address itself, so that unicast packets still
// go to the other socket on the port. Package net would bind the wildcard for a group.
func listen(link Link) (net.PacketConn, error) {
	family, addr := unix.AF_INET, unix.Sockaddr(&unix.SockaddrInet4{Addr: [4]byte(net.IPv4bcast.To4()), Port: link.Port})
	if link.IPv6 {
		family, addr = unix.AF_INET6, &unix.SockaddrInet6{Addr: [16]byte(net.IPv6linklocalallnodes), Port: link.Port, ZoneId: uint32(link.Index)}
	}
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "discovery")
	defer f.Close()
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BROADCAST, 1),
		unix.BindToDevice(fd, link.Name),
		unix.Bind(fd, addr),
	)
	if err != nil {
		return nil, err
	}
	return net.FilePacketConn(f)
}

// maxPacket is several times the size of an announcement, in bytes.
const maxPacket = 1024

func (b *Beacon) receive(heard func(Announcement)) {
	buf := make([]byte, maxPacket)
	for {
		n, _, err := b.conn.ReadFrom(buf)
		if err != nil {
			return // an unconnected socket fails only when it is closed
		}
		if a, ok := b.codec.decode(buf[:n]); ok {
			heard(a)
		}
	}
}

// Announce sends one datagram to all machines on the link.
func (b *Beacon) Announce(a Announcement) error {
	packet, err := b.codec.encode(a)
	if err != nil {
		return err
	}
	_, err = b.conn.WriteTo(packet, b.all)
	return err
}

// Close stops listening and waits for the last call of heard.
func (b *Beacon) Close() error {
	defer b.receiving.Wait()
	return b.conn.Close()
}
