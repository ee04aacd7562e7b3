package overlaynet

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"slices"
	"strconv"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/overlaynet/hostport"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// sandbox is a Sandbox that holds addresses. A writer needs both the sandbox's
// lock and registry.mu, so a reader needs only one of them.
type sandbox struct {
	Sandbox
	phase     phase
	ready     bool
	netns     string
	endpoints []*endpoint  // in the order of their interfaces
	routed    []netip.Addr // the addresses that its published ports lead to
}

type phase int

const (
	starting phase = iota // it has reservations, but no names and no traffic yet
	up
	leaving // its removal has begun, and it only holds its addresses
)

func (s *sandbox) owner() hostport.Owner {
	return hostport.Owner{ID: s.ID, Name: s.name(), Service: s.PortGroup}
}

// endpoint returns the endpoint in a network, or nil. s may be nil.
func (s *sandbox) endpoint(nameOrID string) *endpoint {
	if s == nil {
		return nil
	}
	for _, e := range s.endpoints {
		if e.net.Def.Name == nameOrID || e.net.ID == nameOrID {
			return e
		}
	}
	return nil
}

// routes names the endpoints that have the default routes. Either may be nil.
type routes struct{ v4, v6 *endpoint }

func (s *sandbox) routes() routes { return routes{s.defaultRoute(false), s.defaultRoute(true)} }

func (r routes) addrs() (out []netip.Addr) {
	if r.v4 != nil {
		out = append(out, r.v4.prefix(false).Addr())
	}
	if r.v6 != nil {
		out = append(out, r.v6.prefix(true).Addr())
	}
	return out
}

// defaultRoute chooses by GwPriority, then by Priority, then by order. It never
// chooses an internal network.
func (s *sandbox) defaultRoute(v6 bool) (best *endpoint) {
	for _, e := range s.endpoints {
		if e.net.Def.Internal || !e.prefix(v6).IsValid() {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(e.at.GwPriority, best.at.GwPriority), cmp.Compare(e.at.Priority, best.at.Priority)) > 0 {
			best = e
		}
	}
	return best
}

// freeInterface returns the first unused name of eth0, eth1, ...
func (s *sandbox) freeInterface(prefix string) string {
	for i := 0; ; i++ {
		name := prefix + strconv.Itoa(i)
		inUse := slices.ContainsFunc(s.endpoints, func(e *endpoint) bool { return e.plug.Interface == name })
		wanted := slices.ContainsFunc(s.Attachments, func(at stack.Attachment) bool { return at.InterfaceName == name })
		if !inUse && !wanted {
			return name
		}
	}
}

func (s *sandbox) portRequests() ([]hostport.Request, error) {
	var exposed []string
	if s.PublishAll {
		exposed = s.Exposed
	}
	var binding netip.Addr
	if e := s.defaultRoute(false); e != nil {
		binding = e.net.HostBinding
	}
	return hostport.Parse(s.Ports, exposed, binding)
}

// host returns the DNS records of the endpoint at index i.
func (s *sandbox) host(i int) desired.Host {
	e := s.endpoints[i]
	return desired.Host{
		Sandbox: s.ID, Network: e.net.ID, Addrs: e.addrs(), Service: s.PortGroup,
		Names: s.DNSNames, Shared: e.at.Aliases, Ready: s.ready, DNS: s.DNS, NetNS: s.netns, Rank: i,
	}
}

// nameservers returns the default gateway, or else the first network's gateway.
func (s *sandbox) nameservers() []string {
	if len(s.endpoints) == 0 {
		return nil
	}
	for _, v6 := range []bool{false, true} {
		if gw := cmp.Or(s.defaultRoute(v6), s.endpoints[0]).gateway(v6); gw.IsValid() {
			return []string{gw.String()}
		}
	}
	return nil
}

func (s *sandbox) describe(e *endpoint) runtime.Endpoint {
	def, sum := &e.net.Def, sha256.Sum256([]byte(s.ID+"\x00"+e.net.ID))
	out := runtime.Endpoint{
		Network: def.Name, NetworkID: def.ID, Driver: def.Driver, EndpointID: hex.EncodeToString(sum[:]),
		Interface: e.plug.Interface, MacAddress: e.plug.MAC, Aliases: e.at.Aliases, DNSNames: s.DNSNames,
	}
	if p := e.prefix(false); p.IsValid() {
		out.IPv4, out.Gateway = p.String(), e.gateway(false).String()
	}
	if p := e.prefix(true); p.IsValid() {
		out.IPv6, out.Gateway6 = p.String(), e.gateway(true).String()
	}
	if def.Internal {
		out.Gateway, out.Gateway6 = "", ""
	}
	return out
}
