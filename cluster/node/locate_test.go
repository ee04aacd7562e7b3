package node

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/discovery"
	"github.com/dhow-project/dhow/stack"
)

// poll waits for a condition that no event announces.
func (h *host) poll(what string, ok func() bool) {
	h.t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			h.t.Fatalf("%s: %s does not come", h.addr, what)
		}
	}
}

// startAt starts a stopped member at another address.
func (h *host) startAt(addr string) {
	h.t.Helper()
	h.addr = addr
	if err := h.node.current().updateRecord(func(m *memberRecord) { m.Listen, m.Advertise = h.listen(), h.listen() }); err != nil {
		h.t.Fatal(err)
	}
	h.start()
}

func (h *host) awaitSessionWith(leader *host) {
	h.t.Helper()
	h.poll("a session", func() bool { return h.node.current().client.Leader() == leader.node.Self() })
}

func TestHostNamesAreResolvedAnew(t *testing.T) {
	for _, given := range []string{"advertised", "typed"} {
		t.Run(given, func(t *testing.T) {
			var dns sync.Map
			manager, worker := managerAndWorker(t)
			for _, h := range []*host{manager, worker} {
				h.stop()
				h.cfg.LookupHost = func(ctx context.Context, name string) ([]string, error) {
					if end, limited := ctx.Deadline(); limited && time.Until(end) < 5*time.Second {
						return nil, errors.New("no time to wait out the first name server")
					}
					addr, _ := dns.Load(name)
					return []string{loopback(21), loopback(22), addr.(string)}, nil // two stale records
				}
				h.start()
			}
			dns.Store("n1.test", manager.addr)
			on, opt := worker, cluster.JoinOptions{Rejoin: true, Remotes: []string{"n1.test"}}
			if given == "advertised" {
				on, opt.Remotes, opt.Advertise = manager, []string{worker.addr}, "n1.test"
			}
			worker.awaitSessionWith(manager)
			if err := on.node.Join(t.Context(), opt); err != nil {
				t.Fatal(err)
			}
			worker.poll("the name", func() bool { return on == worker || len(worker.node.current().record().Names) == 1 })

			manager.stop()
			worker.stop()
			dns.Store("n1.test", loopback(11))
			manager.startAt(loopback(11))
			worker.startAt(loopback(12))
			worker.awaitSessionWith(manager)
		})
	}
}

func TestAWorkerFindsALeaderThatJoinedWhileItWasOff(t *testing.T) {
	first, worker := managerAndWorker(t)
	worker.stop()
	swarm, err := first.node.Manager().Swarm(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	second := newHost(t, loopback(3))
	if err := second.node.Join(t.Context(), cluster.JoinOptions{Listen: second.listen(), Remotes: []string{first.listen()}, Token: swarm.ManagerToken}); err != nil {
		t.Fatal(err)
	}
	handedOver := func() bool {
		return second.node.Manager().Leading() || first.node.Manager().HandOver(t.Context()) == nil
	}
	first.poll("the handover", handedOver)
	worker.start()
	worker.poll("a session", func() bool { return handedOver() && worker.node.current().client.Leader() == second.node.Self() })
}

func TestDockersJoinStillRefusesAMember(t *testing.T) {
	_, worker := managerAndWorker(t)
	if err := worker.node.Join(t.Context(), cluster.JoinOptions{}); !errors.Is(err, errAlreadyMember) {
		t.Error(err)
	}
}

func TestTheRecordedAddressComesFirst(t *testing.T) {
	ms := &membership{member: &memberRecord{Role: stack.RoleWorker, Managers: []managerAddr{{ID: "m", Addr: "192.0.2.1:1"}}}}
	ms.locator.book.Add("m", "192.0.2.1:1", discovery.Direct)
	ms.locator.book.Add("m", "192.0.2.2:1", discovery.Direct)
	ms.locator.book.Add("m", "192.0.2.3:1", discovery.Relayed)
	if got := strings.Join(ms.candidates("m"), " "); got != "192.0.2.1:1 192.0.2.2:1 192.0.2.3:1" {
		t.Error(got)
	}
}

func TestASuccessorKeepsFamilyAndScope(t *testing.T) {
	addr := netip.MustParseAddr
	have := []netip.Addr{addr("192.0.2.9"), addr("10.0.0.9"), addr("2001:db8::9")}
	for gone, want := range map[string]string{"192.168.1.1": "10.0.0.9", "192.0.2.1": "192.0.2.9", "2001:db8::1": "2001:db8::9", "fd00::1": "fd00::1"} {
		if got := successor(addr(gone), have); got != addr(want) {
			t.Errorf("%s is followed by %s, want %s", gone, got, want)
		}
	}
}

func TestTheAddressOfTheOwnNameIsChosen(t *testing.T) {
	local := func(host string) bool { return host == "fd00::1" || host == "127.0.1.1" }
	for _, c := range []struct{ resolved, current, want string }{
		{"127.0.1.1:1", "", ""},
		{"192.0.2.5:1 [fd00::1]:1", "", "[fd00::1]:1"},
		{"[fd00::2]:1 192.0.2.4:1", "", "192.0.2.4:1"},
		{"192.0.2.4:1 192.0.2.5:1", "192.0.2.5:1", "192.0.2.5:1"},
		{"192.0.2.5:1 [fd00::1]:1", "192.0.2.5:1", "192.0.2.5:1"}, // the A record is stale
		{"[fd00::1]:1", "192.0.2.5:1", ""},
	} {
		if got := chooseOwnAddr(strings.Fields(c.resolved), c.current, local); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
