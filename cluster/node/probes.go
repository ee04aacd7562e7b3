package node

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"time"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/cluster/probe"
)

// probePath is the route of probe.Request.
const probePath = "/cluster/v1/probe"

// Tunnel carries probes through the VXLAN port.
type Tunnel interface {
	// Ready reports whether this node's end is set up at local and accepts packets from peer.
	Ready(local netip.AddrPort, peer netip.Addr) bool
	// Send sends payload in one unfragmented IP packet of size bytes.
	Send(to netip.AddrPort, payload []byte, size int) error
	// Receive returns the payloads that have arrived since the last call.
	Receive() [][]byte
}

// probes connects a probe.Prober to a membership. It implements probe.Network.
type probes struct {
	ms     *membership
	tunnel Tunnel // may be nil
	client *http.Client
	prober *probe.Prober
}

func newProbes(ms *membership) *probes {
	p := &probes{ms: ms, tunnel: ms.n.cfg.Tunnel}
	p.client = &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return ms.port.Dial(port.WithSmallSegments(ctx), hostOf(addr), port.ProtoHTTP)
		},
		IdleConnTimeout: time.Minute, DisableCompression: true,
	}}
	p.prober = probe.New(ms.node, p, ms.log.With("part", "probe"))
	return p
}

// run keeps the findings of the probes among the node's problems until ctx ends.
func (p *probes) run(ctx context.Context) error {
	report := func(problems []string) { p.ms.n.SetProblems("probe", problems...) }
	defer report(nil)
	defer p.client.CloseIdleConnections()
	return p.prober.Run(ctx, report)
}

// FirewallChanged makes the node test its ports soon.
func (n *Node) FirewallChanged() { n.current().probes.prober.Recheck() }

// ServeHTTP serves probePath.
func (p *probes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var req probe.Request
	if !readRequest(w, r, &req) {
		return
	}
	peer, _ := port.PeerOf(r)
	resp, err := p.prober.Serve(r.Context(), peer.Node, req)
	if err != nil {
		writeError(w, http.StatusConflict, errorResponse{Message: err.Error()})
		return
	}
	writeResponse(w, resp)
}

func (p *probes) Call(ctx context.Context, node string, req probe.Request) (resp probe.Response, err error) {
	err = post(ctx, p.client, "http://"+node+probePath, req, &resp)
	return resp, err
}

func (p *probes) view() dispatch.View { return p.ms.dispatchClient().View() }

func (p *probes) Targets() probe.Targets { return probeTargets(p.view(), p.ms.node) }

func (p *probes) Node(id string) (probe.Node, bool) {
	v := p.view()
	n, ok := v.Node(id)
	return probeNode(v, n), ok
}

func (p *probes) Current() bool {
	published, _ := p.view().Node(p.ms.node)
	m := p.ms.record()
	if m == nil || published.Addr != p.ms.advertised(m) || published.DataAddr != p.ms.dataAddr(m) {
		return false
	}
	return published.MTU == p.ms.linkMTU(published.DataAddr)
}

func (p *probes) Ready(self, peer probe.Node) (checks []probe.Check) {
	if p.tunnel != nil && peer.Tunnel.IsValid() && p.tunnel.Ready(self.Tunnel, peer.Tunnel.Addr()) {
		checks = append(checks, probe.Tunnel, probe.TunnelMTU)
	}
	// Gossip follows a new address some seconds after the cluster port.
	if g := p.ms.currentGossip(); g != nil && g.Addr() == self.Gossip && hostOf(self.Gossip) == hostOf(self.Addr) {
		checks = append(checks, probe.GossipUDP, probe.GossipTCP)
	}
	if at := p.ms.port.Addr(); at != nil && (isWildcard(at.String()) || at.String() == self.Addr) {
		checks = append(checks, probe.ClusterPort)
	}
	return checks
}

func (p *probes) Send(c probe.Check, to probe.Node, payload []byte, size int) error {
	err := net.ErrClosed
	if c != probe.GossipUDP {
		err = p.tunnel.Send(to.Tunnel, payload, size)
	} else if g := p.ms.currentGossip(); g != nil {
		err = g.SendProbe(to.ID, to.Gossip, payload)
	}
	if isUnreachable(err) {
		return probe.ErrDenied
	}
	return err
}

func (p *probes) Receive() (payloads [][]byte) {
	if p.tunnel != nil {
		payloads = p.tunnel.Receive()
	}
	if g := p.ms.currentGossip(); g != nil {
		payloads = append(payloads, g.ReceiveProbes()...)
	}
	return payloads
}

func (p *probes) Connect(ctx context.Context, addr string) error {
	to, err := netip.ParseAddrPort(addr) // a slow name server must not look like a firewall
	if err != nil {
		return err
	}
	d := net.Dialer{KeepAlive: -1}
	c, err := d.DialContext(ctx, "tcp", to.String())
	var netErr net.Error
	switch {
	case err == nil:
		return c.Close()
	case isUnreachable(err), errors.Is(err, syscall.ECONNREFUSED), errors.As(err, &netErr) && netErr.Timeout():
		return probe.ErrNoConnection
	}
	return err
}

// isUnreachable recognises the errors that a packet filter or a missing route causes.
func isUnreachable(err error) bool {
	return errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EACCES) || errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EHOSTUNREACH)
}
