package cluster

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/dhow-project/dhow/tests/netlab"
)

// hostZone holds the names that one host can resolve.
type hostZone struct{ addrs sync.Map } // []string by fully qualified name

func (z *hostZone) set(name string, addrs ...string) { z.addrs.Store(dns.Fqdn(name), addrs) }

func (z *hostZone) ServeDNS(w dns.ResponseWriter, req *dns.Msg) {
	q, resp := req.Question[0], new(dns.Msg).SetReply(req)
	resp.Authoritative = true
	stored, known := z.addrs.Load(q.Name)
	if !known {
		resp.Rcode = dns.RcodeNameError
	}
	addrs, _ := stored.([]string)
	header := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: dns.ClassINET}
	for _, addr := range addrs {
		switch ip := net.ParseIP(addr); {
		case q.Qtype == dns.TypeA && ip.To4() != nil:
			resp.Answer = append(resp.Answer, &dns.A{Hdr: header, A: ip})
		case q.Qtype == dns.TypeAAAA && ip.To4() == nil:
			resp.Answer = append(resp.Answer, &dns.AAAA{Hdr: header, AAAA: ip})
		}
	}
	_ = w.WriteMsg(resp) // the resolver asks again
}

// serveZone gives a host a name server of its own. All hosts share the real
// /etc/resolv.conf, so the server takes that address inside the host's namespace.
func (c *C) serveZone(h *netlab.Host) *hostZone {
	c.Helper()
	addr := "127.0.0.1" // the resolver's default
	if conf, err := dns.ClientConfigFromFile("/etc/resolv.conf"); err == nil && len(conf.Servers) > 0 {
		addr = conf.Servers[0]
	}
	if net.ParseIP(addr).To4() == nil {
		c.Skipf("NOT RUN: needs an IPv4 name server first in /etc/resolv.conf, not %s", addr)
	}
	h.IP("route", "replace", "local", addr, "dev", "lo")
	zone := &hostZone{}
	server := &dns.Server{Handler: zone}
	err := netlab.Inside("/run/netns/"+h.NetNS, func() (err error) {
		server.PacketConn, err = net.ListenPacket("udp", net.JoinHostPort(addr, "53"))
		return err
	})
	if err != nil {
		c.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.ActivateAndServe() }) // it ends with its socket
	c.Cleanup(func() {
		server.PacketConn.Close()
		serving.Wait()
	})
	h.Stop()
	h.Env = append(h.Env, "GODEBUG=netdns=go") // libc may ask a daemon outside the namespace
	h.Start()
	return zone
}

func TestMovedMachinesMeetByHostName(t *testing.T) {
	t.Parallel()
	c := New(t, "on a routed network, machines with host names need no command after all addresses changed", 0, 0)
	c.Hosts = c.Lab.Hosts(3)
	a, b, w := c.Hosts[0], c.Hosts[1], c.Hosts[2]
	c.dropBroadcasts()
	zones := map[*netlab.Host]*hostZone{a: c.serveZone(a), b: c.serveZone(b), w: c.serveZone(w)}
	// As behind a home router, a.test also has an IPv6 address, which resolvers prefer.
	const six = "2001:db8::1"
	a.IP("addr", "add", six+"/64", "dev", "eth0", "nodad")
	w.IP("addr", "add", "2001:db8::3/64", "dev", "eth0", "nodad")
	publish := func() {
		for _, zone := range zones {
			zone.set("a.test", a.Addr, six)
			zone.set("b.test", b.Addr)
		}
		zones[b].set("b.test", "127.0.1.1") // as in Debian's /etc/hosts
	}
	publish()
	c.Step("nodes join by name, and all use IPv4", func() {
		c.refuses(a, []string{"swarm", "init", "--advertise-addr", "typo.test"}, "typo.test", "host name")
		c.refuses(a, []string{"swarm", "init", "--advertise-addr", "localhost"}, "others cannot reach")
		if out := c.Run(a, "swarm", "init", "--advertise-addr", "a.test"); !strings.Contains(out, " a.test:2377\n") {
			t.Errorf("the join line lacks the name: %s", out)
		}
		c.Run(w, "swarm", "join", "--token", a.Token("worker"), "a.test:2377")
		c.Run(b, "swarm", "join", "--token", a.Token("manager"), "--advertise-addr", "b.test", a.Addr)
		c.reunited(c.Hosts...)
	})
	c.Step("all learn the managers' names", func() {
		for _, h := range c.Hosts {
			netlab.Eventually(t, 10*time.Second, h.Name+" prints names", func() error {
				known, line := h.Try("info", "--format", "{{json .Swarm.RemoteManagers}}").Stdout, h.Try("swarm", "join-token", "worker").Stdout
				if strings.Count(known, ".test:2377") != 2 || !strings.Contains(line, ".test:2377\n") {
					return fmt.Errorf("%s%s", known, line)
				}
				return nil
			})
		}
	})
	c.Step("all move, and the name server learns it after they have booted", func() {
		c.powerCutAndMove(c.Hosts...)
		publish()
		c.reunited(c.Hosts...)
	})
	c.Step("a name is pointed at another address of its machine", func() {
		a.Stop()
		a.Addr = "10.77.0.200"
		a.IP("addr", "add", a.Addr+"/24", "dev", "eth0")
		publish()
		a.Start()
		c.reunited(c.Hosts...)
	})
}
