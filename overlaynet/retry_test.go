package overlaynet_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dhow-project/dhow/overlaynet"
)

// What could not be removed with its network is removed by a later look.
func TestWhatIsLeftOfANetworkGoesLater(t *testing.T) {
	for _, call := range []string{"RemoveSegment", "Apply"} {
		src, k := newSource(span("front", 1)), newKernel()
		m := k.manager(t, src)
		_, err := m.Connect(t.Context(), task("c1", "10.70.1.21"))
		must(t, err)
		must(t, m.Disconnect(t.Context(), "c1"))
		src.remove("front")
		k.failing(call, errors.New("busy"))
		if err := m.Round(t.Context()); err == nil {
			t.Errorf("%s: no error", call)
		}
		k.failing(call, nil)
		must(t, m.Round(t.Context()))
		if len(k.segments)+len(k.applied.ruled) != 0 {
			t.Errorf("%s: left: %v, %v", call, k.segments, k.applied.ruled)
		}
	}
}

// A network that was begun and not finished goes too.
func TestHalfANetworkGoesWithIt(t *testing.T) {
	for _, call := range []string{"Listen", "Apply"} {
		src, k := newSource(span("front", 1)), newKernel()
		m := k.manager(t, src)
		k.failing(call, errors.New("no"))
		if _, err := m.Connect(t.Context(), overlaynet.Sandbox{ID: "c1", Attachments: task("c1", "10.70.1.21").Attachments}); err == nil {
			t.Errorf("%s: no error", call)
		}
		k.failing(call, nil)
		src.remove("front")
		must(t, m.Round(t.Context()))
		if len(k.segments) != 0 {
			t.Errorf("%s: left: %v", call, k.segments)
		}
	}
}

// A start that the packet filter, or a bridge, did not take is made good by the
// first look: else the network's isolation would be missing until the next start.
func TestAStartThatFailedIsMadeGood(t *testing.T) {
	for _, call := range []string{"Apply", "SetSegment", "Listen"} {
		src, k := newSource(span("front", 1)), newKernel()
		before := k.manager(t, src)
		c, err := before.Connect(t.Context(), task("c1", "10.70.1.21"))
		must(t, err)
		k.applied.rules = newApplied().rules
		m := k.manager(t, src)
		k.failing(call, errors.New("no"))
		if err := m.Restore(t.Context(), []overlaynet.Restored{{Sandbox: task("c1", "10.70.1.21"), Connected: *c, Ready: true}}); err == nil {
			t.Errorf("%s: no error", call)
		}
		k.failing(call, nil)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- m.Run(ctx) }()
		k.until(t, "the rules know the network after "+call, func() bool { _, ok := k.applied.ruled["id-front"]; return ok })
		cancel()
		<-ended
	}
}

// Who comes into a network that was idle finds all that is known of it, also
// while no manager says anything.
func TestAnIdleNetworkIsWholeAtOnce(t *testing.T) {
	_, k, m := shop(t)
	must(t, m.Disconnect(t.Context(), "c1"))
	must(t, m.Round(t.Context()))
	wantShow(t, k, "nobody is in it", "!remotes", "!virtual {")
	_, err := m.Connect(t.Context(), task("c2", "10.70.1.21"))
	must(t, err)
	wantShow(t, k, "somebody is in it again", "remotes id-front: [{Addrs:[10.70.1.22]", "Addr:10.71.1.1}: {Backends:[{Addr:10.70.1.22", "host [id-front t2]")
}

// A network whose rules the kernel refuses must not hold up the other networks.
func TestARefusedNetworkIsNotRetriedWithOthers(t *testing.T) {
	src, k, m := shop(t)
	src.set(bridgeNet("bad", "10.70.9.0/24"))
	k.failing("Apply", errors.New("overlapping interval"))
	if _, err := m.Connect(t.Context(), overlaynet.Sandbox{ID: "x", Attachments: on("bad")}); err == nil {
		t.Fatal("no error")
	}
	k.failing("Apply", nil)
	m.SetReady("c1", false)
	if _, ok := k.applied.ruled["id-bad"]; ok {
		t.Error("the refused network was part of a later transaction")
	}
}

// A repair that cannot finish a removal must not trigger the next repair itself.
func TestRefusedRulesAreRetriedOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, k, m := shop(t)
		k.failing("Apply", errors.New("no"))
		if err := m.Disconnect(t.Context(), "c1"); err == nil {
			t.Fatal("no error")
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		_ = m.Run(ctx)
		if n := k.count("Check"); n != 4 {
			t.Errorf("%d repairs in 3.5 s, want 4", n)
		}
	})
}
