package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

const (
	probeEtherType = 0x88b5  // IEEE 802 reserves it for local use
	probeBuffer    = 2 << 20 // bytes that the kernel queues between two calls of Receive
	maxProbeReads  = 1024    // per call of Receive
	maxProbeSize   = 255     // bytes of payload
)

// Probes sends and receives test frames through the VXLAN port, on the mesh. The mesh
// routes only IP packets to and from containers, so they can neither see nor forge these
// frames. The kernel selects them by EtherType, and copies no other traffic.
type Probes struct {
	links *Links

	mu     sync.Mutex
	socket int   // guarded by mu: a packet socket, or -1
	device vxlan // guarded by mu: the mesh device as Listen last found it
	closed bool  // guarded by mu
}

// NewProbes returns Probes that hold no resources before Listen.
func NewProbes(l *Links) *Probes { return &Probes{links: l, socket: -1} }

// Listen attaches to the mesh device, which must be up with this address and port. Call
// it before each use, because the device may have been replaced.
func (p *Probes) Listen(local netip.AddrPort) error {
	st := p.links.host.link(desired.MeshDevice(p.links.mark))
	if !st.up || netip.AddrPortFrom(st.vxlan.local, st.vxlan.port) != local {
		return fmt.Errorf("the mesh is not up at %s", local)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return os.ErrClosed
	}
	if p.socket < 0 {
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			return fmt.Errorf("open a packet socket: %w", err)
		}
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, probeBuffer) // the default is enough without jumbo frames
		p.socket = fd
	}
	p.device = st.vxlan
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, probeEtherType))
	return os.NewSyscallError("bind", unix.Bind(p.socket, &unix.SockaddrLinklayer{Protocol: protocol, Ifindex: st.index}))
}

// Receive returns the payloads that have arrived since the last call, without waiting.
func (p *Probes) Receive() (payloads [][]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var buf [1 + maxProbeSize]byte
	for range maxProbeReads {
		n, err := unix.Read(p.socket, buf[:])
		if err != nil { // nothing is queued, or the socket is not attached
			break
		}
		if end := 1 + int(buf[0]); end <= n {
			payloads = append(payloads, slices.Clone(buf[1:end]))
		}
	}
	return payloads
}

// Send sends payload to another node in an IP packet of size bytes. It uses a UDP socket
// instead of the mesh device, for two reasons. The socket can forbid fragmentation, and
// it returns EPERM if this machine's firewall drops the packet.
func (p *Probes) Send(to netip.AddrPort, payload []byte, size int) error {
	p.mu.Lock()
	device := p.device
	p.mu.Unlock()
	if !device.local.IsValid() || len(payload) > maxProbeSize {
		return errors.New("a probe needs the mesh and a short payload")
	}
	headers, level, option, value := 20+8, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE
	if device.local.Is6() {
		headers, level, option, value = 40+8, unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_PROBE
	}
	fd, err := unix.Socket(family(device.local), unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd)
	if err := unix.SetsockoptInt(fd, level, option, value); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	if err := unix.Bind(fd, udpSockaddr(device.local, 0)); err != nil {
		return os.NewSyscallError("bind", err)
	}
	return os.NewSyscallError("sendto", unix.Sendto(fd, probePacket(device.vni, payload, size-headers), 0, udpSockaddr(to.Addr(), to.Port())))
}

// probePacket builds a VXLAN packet (RFC 7348, section 5), padded to size bytes.
func probePacket(vni uint32, payload []byte, size int) []byte {
	b := binary.BigEndian.AppendUint32([]byte{0x08, 0, 0, 0}, vni<<8)
	b = append(b, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff) // to whichever device receives it
	b = append(b, 0x02, 0, 0, 0, 0, 1)                // from an address that no mesh device has
	b = binary.BigEndian.AppendUint16(b, probeEtherType)
	b = append(append(b, byte(len(payload))), payload...)
	return append(b, make([]byte, max(size-len(b), 0))...)
}

func udpSockaddr(a netip.Addr, port uint16) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4(), Port: int(port)}
	}
	return &unix.SockaddrInet6{Addr: a.As16(), Port: int(port)}
}

// Close releases the socket.
func (p *Probes) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	fd := p.socket
	p.socket, p.closed = -1, true
	if fd < 0 {
		return nil
	}
	return unix.Close(fd)
}
