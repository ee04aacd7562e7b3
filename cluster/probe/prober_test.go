package probe

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func (p packet) vxlan() bool { return p.check == Tunnel || p.check == TunnelMTU }

func drop(rule func(packet) bool) faults { return faults{drop: rule} }

func TestTheNodeAtFaultReportsIt(t *testing.T) {
	for _, c := range []struct {
		name   string
		nodes  int
		faults faults
		want   string
	}{
		{"inbound", 4, drop(func(p packet) bool { return p.vxlan() && p.to == 2 }), "n2 4789/udp blocked"},
		{"inbound of two nodes", 2, drop(func(p packet) bool { return p.vxlan() && p.to == 2 }), "n2 4789/udp blocked"},
		{"inbound on all but one", 3, drop(func(p packet) bool { return p.vxlan() && p.to != 1 }), "n2 4789/udp blocked; n3 4789/udp blocked"},
		{"everywhere", 2, drop(packet.vxlan), "n1 4789/udp blocked; n2 4789/udp blocked"},
		{"outbound on the way", 5, drop(func(p packet) bool { return p.vxlan() && p.from == 2 }), "n2 4789/udp blocked outbound"},
		{"outbound of two nodes", 2, faults{deny: func(p packet) bool { return p.vxlan() && p.from == 2 }}, "n2 4789/udp blocked outbound"},
		{"both ways", 3, drop(func(p packet) bool { return p.check == GossipUDP && (p.from == 2 || p.to == 2) }), "n2 7946/udp blocked outbound; n2 7946/udp blocked"},
		{"one pair", 4, drop(func(p packet) bool { return p.vxlan() && p.from == 1 && p.to == 3 }), "n3 4789/udp blocked"},
		{"TCP inbound", 3, drop(func(p packet) bool { return p.check.isTCP() && p.to == 3 }), "n3 2377/tcp blocked; n3 7946/tcp blocked"},
		{"TCP outbound", 3, drop(func(p packet) bool { return p.check == GossipTCP && p.from == 3 }), "n3 7946/tcp blocked outbound"},
		{"MTU", 4, drop(func(p packet) bool { return p.size > 1412 && (p.from == 4 || p.to == 4) }), "n4 path MTU 1412"},
		{"MTU outbound", 3, drop(func(p packet) bool { return p.size > 1499 && p.from == 1 }), "n1 path MTU 1499"},
		{"beside a dead node", 4, faults{silent: 1, drop: func(p packet) bool { return p.vxlan() && p.to == 2 }}, "n2 4789/udp blocked"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, c.nodes)
				l.set(c.faults)
				time.Sleep(time.Minute)
				got, before, _ := l.state()
				if got != c.want {
					t.Fatalf("got %q, want %q", got, c.want)
				}
				time.Sleep(2 * time.Minute)
				if _, after, _ := l.state(); after != before {
					t.Errorf("%d more reports of an unchanged fault", after-before)
				}
				l.set(faults{})
				time.Sleep(15 * time.Second)
				if got, _, _ := l.state(); got != "" {
					t.Errorf("after the repair: %q", got)
				}
			})
		})
	}
}

func TestAChangedFirewallShowsWithinSeconds(t *testing.T) {
	for _, c := range []struct {
		rule   func(packet) bool
		within time.Duration
		want   string
	}{
		{packet.vxlan, 5 * time.Second, "n2 4789/udp blocked"},
		{func(p packet) bool { return p.check.isTCP() }, 9 * time.Second, "n2 2377/tcp blocked; n2 7946/tcp blocked"},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 3)
			time.Sleep(troubleInterval + time.Millisecond) // just after a spot check
			l.set(drop(func(p packet) bool { return p.to == 2 && c.rule(p) }))
			l.hosts[1].prober.Recheck()
			time.Sleep(c.within)
			if got, _, _ := l.state(); got != c.want {
				t.Errorf("after %s: got %q, want %q", c.within, got, c.want)
			}
		})
	}
}

func TestNoFalseAlarm(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	second := func(p packet) bool { return p.from == 2 || p.to == 2 }
	for name, f := range map[string]faults{
		"down, stalled or old": {silent: 2, drop: second},
		"readdressed":          {moved: 2, drop: second},
		"starting":             {starting: 2, drop: func(p packet) bool { return second(p) && p.check != ClusterPort }},
		"30% loss":             drop(func(packet) bool { return random.IntN(100) < 30 }),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2)
				l.set(f)
				time.Sleep(time.Hour)
				if got, reports, _ := l.state(); reports != 0 {
					t.Errorf("%d reports, now %q", reports, got)
				}
			})
		})
	}
}

func TestAHealthyNodeMakesOneExchangePerRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 5)
		l.set(drop(packet.vxlan))
		time.Sleep(time.Minute)
		l.set(faults{})
		time.Sleep(time.Minute)
		_, _, before := l.state()
		time.Sleep(100 * idleInterval)
		if _, _, after := l.state(); after-before > 5*101 {
			t.Errorf("five nodes made %d exchanges in 100 rounds", after-before)
		}
	})
}

func TestServeRefusesBadRequests(t *testing.T) {
	l := newLab(t, 3)
	good := Request{From: l.hosts[0].node, To: l.hosts[1].node, Nonce: newNonce(), Checks: []Check{ClusterPort, "of a later version"}}
	resp, err := l.hosts[1].prober.Serve(t.Context(), "n1", good)
	if err != nil || !slices.Equal(resp.Checks, []Check{ClusterPort}) {
		t.Fatalf("%+v, %v", resp, err)
	}
	for name, change := range map[string]func(*Request){
		"another caller":      func(r *Request) { r.From = l.hosts[2].node },
		"unpublished address": func(r *Request) { r.From.Addr = "192.0.2.9:2377" },
		"another receiver":    func(r *Request) { r.To = l.hosts[2].node },
		"long nonce":          func(r *Request) { r.Nonce += "x" },
		"huge packet":         func(r *Request) { r.Size = maxSize + 1 },
	} {
		req := good
		change(&req)
		if _, err := l.hosts[1].prober.Serve(t.Context(), "n1", req); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestLargestFindsEverySize(t *testing.T) {
	for mtu := minSize; mtu < 1500; mtu++ {
		for _, guess := range []int{0, 1400, mtu, 9000} {
			steps := 0
			got, err := largest(minSize, 1500, guess, func(size int) (bool, error) {
				steps++
				return size <= mtu, nil
			})
			if err != nil || got != mtu || steps > 13 || guess == mtu && steps > 2 {
				t.Fatalf("MTU %d, guess %d: got %d in %d steps, %v", mtu, guess, got, steps, err)
			}
		}
	}
}
