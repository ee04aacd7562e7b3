package hostport

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Request asks for one host port for one container port.
type Request struct {
	addrs       []netip.Addr
	protocol    string
	target      uint16 // in the container
	first, last uint16 // acceptable host ports; first is 0 if any will do
	hostMode    bool   // published on this node only
}

// fixed reports whether exactly one host port is acceptable.
func (r Request) fixed() bool { return r.first != 0 && r.first == r.last }

func (r Request) accepts(port uint16) bool { return r.first == 0 || port >= r.first && port <= r.last }

func (r Request) frontends(port uint16) (out []desired.Frontend) {
	for _, a := range r.addrs {
		out = append(out, desired.Frontend{Protocol: r.protocol, Addr: a, Port: port})
	}
	return out
}

// Parse returns a request for each of ports, and for each exposed port ("80/tcp",
// "8000-8010/udp") that is not among them. Ports that name no host address get
// binding, or all addresses if binding is invalid.
func Parse(ports []stack.Port, exposed []string, binding netip.Addr) ([]Request, error) {
	all := slices.Clip(ports)
	for _, e := range exposed {
		more, err := expand(e, ports)
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	var out []Request
	for _, p := range all {
		r, err := parsePort(p, binding)
		if err != nil {
			return nil, err
		}
		out = append(out, r)
	}
	return out, nil
}

func parsePort(p stack.Port, binding netip.Addr) (Request, error) {
	r := Request{protocol: cmp.Or(p.Protocol, "tcp"), target: p.ContainerPort, first: p.HostPort, last: max(p.HostPort, p.HostPortEnd), hostMode: p.Mode == "host"}
	switch {
	case p.HostIP != "":
		a, err := netip.ParseAddr(strings.Trim(p.HostIP, "[]"))
		if err != nil {
			return r, fmt.Errorf("port %d: host address %q: %w", r.target, p.HostIP, runtime.ErrInvalid)
		}
		r.addrs = []netip.Addr{a.Unmap()}
	case binding.IsValid():
		r.addrs = []netip.Addr{binding}
	default:
		r.addrs = []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}
	}
	if !slices.Contains([]string{"tcp", "udp", "sctp"}, r.protocol) {
		return r, fmt.Errorf("port %d: protocol %q is not tcp, udp or sctp: %w", r.target, r.protocol, runtime.ErrInvalid)
	}
	if r.target == 0 {
		return r, fmt.Errorf("container port 0 cannot be published: %w", runtime.ErrInvalid)
	}
	return r, nil
}

// expand returns the ports of an exposed range that are not published already.
func expand(exposed string, published []stack.Port) (out []stack.Port, err error) {
	ports, protocol, _ := strings.Cut(exposed, "/")
	protocol = cmp.Or(protocol, "tcp")
	lo, hi, isRange := strings.Cut(ports, "-")
	if !isRange {
		hi = lo
	}
	first, err1 := strconv.ParseUint(lo, 10, 16)
	last, err2 := strconv.ParseUint(hi, 10, 16)
	if err1 != nil || err2 != nil || last < first {
		return nil, fmt.Errorf("exposed port %q: %w", exposed, runtime.ErrInvalid)
	}
	for n := first; n <= last; n++ {
		same := func(p stack.Port) bool { return p.ContainerPort == uint16(n) && cmp.Or(p.Protocol, "tcp") == protocol }
		if !slices.ContainsFunc(published, same) {
			out = append(out, stack.Port{ContainerPort: uint16(n), Protocol: protocol})
		}
	}
	return out, nil
}

// pin fixes requests to the host ports that the cluster has chosen for their
// service. It hands the ports out in ascending order, each to the request whose
// range ends first, so that no request loses the only port that it accepts.
func pin(requests []Request, chosen map[desired.Frontend]uint16) {
	pinned := make([]bool, len(requests))
	for _, f := range slices.SortedFunc(maps.Keys(chosen), func(a, b desired.Frontend) int { return cmp.Compare(a.Port, b.Port) }) {
		best, target := -1, chosen[f]
		for i := range requests {
			r := &requests[i]
			fits := r.target == target && !r.hostMode && r.protocol == f.Protocol && r.addrs[0] == f.Addr && r.accepts(f.Port)
			if fits && !pinned[i] && (best < 0 || r.endsBefore(requests[best])) {
				best = i
			}
		}
		if best >= 0 {
			requests[best].first, requests[best].last, pinned[best] = f.Port, f.Port, true
		}
	}
}

// endsBefore orders requests by the end of their range, and the narrower one first.
func (r Request) endsBefore(o Request) bool {
	end := func(r Request) uint16 {
		if r.first == 0 {
			return math.MaxUint16
		}
		return r.last
	}
	return cmp.Or(cmp.Compare(end(r), end(o)), cmp.Compare(o.first, r.first)) < 0
}
