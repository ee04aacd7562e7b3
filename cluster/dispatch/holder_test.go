package dispatch

import (
	"testing"
	"time"

	"github.com/dhow-project/dhow/stack"
)

func TestALeaseStaysWithOneBootUntilItEnds(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	var h leaseHolder
	h.connect("a", at(0), at(5))
	for _, step := range []struct {
		what, boot string
		now        int64
		want       bool
	}{
		{"a restarted daemon", "a", 1, true},
		{"another boot", "b", 2, false},
		{"an older release", "", 3, true},
		{"another boot within the renewed lease", "b", 5, false},
		{"another boot after it", "b", 6, true},
		{"the first boot after a partition", "a", 7, false},
	} {
		h.connect(step.boot, at(step.now), at(step.now+5))
		if got := h.acquire(step.boot, at(step.now), at(step.now+5)); got != step.want {
			t.Errorf("%s gets the lease: %t", step.what, got)
		}
	}
}

func TestALateHeartbeatDoesNotMakeARebootAClone(t *testing.T) {
	var h leaseHolder
	now, until := time.Unix(0, 0), time.Unix(5, 0)
	rivals := h.connect("before", now, until)
	h.connect("after", now, until)
	h.expose("before", rivals)
	h.connect("before", now, until) // a hello that was queued
	if h.isClone("after", now) {
		t.Error("the reboot is refused")
	}
}

func TestASecondMachineIsRefusedAndNeverHasALease(t *testing.T) {
	for machine, want := range map[string]string{"identical": ReasonRunning, "replaced": ReasonReplaced} {
		t.Run(machine, func(t *testing.T) {
			w := newWorld(t)
			w.add("m1", func(int) Terms { return Terms{Beat: time.Second, Lease: testTimeout} })
			w.lead("m1", newCore())
			first := w.client("n1", func(c *ClientConfig) {
				c.Boot, c.Refused = "a", func(reason string) { t.Error("the original is refused:", reason) }
			})
			eventually(t, "a lease", func() bool { ok, _ := holdsLease(first); return ok })
			reasons := make(chan string, 1)
			second := w.client("n1", func(c *ClientConfig) {
				c.Boot, c.Refused = "b", func(reason string) { offer(reasons, reason) }
				c.Describe = func() Description { return Description{Node: stack.Node{Machine: stack.Machine{ID: machine}}} }
			})
			eventually(t, "a refusal", func() bool { return len(reasons) > 0 })
			if got := <-reasons; got != want {
				t.Errorf("reason %q", got)
			}
			if _, until := second.Lease(); !until.IsZero() {
				t.Error("the clone had a lease")
			}
		})
	}
}

func TestOnlyTheLeaseHolderReportsVolumes(t *testing.T) {
	w := newWorld(t)
	m := w.add("m1", func(int) Terms { return Terms{Beat: time.Second, Lease: testTimeout} })
	w.lead("m1", newCore())
	for _, boot := range []string{"original", "clone", "clone"} {
		w.raw(t.Context(), "n1", "m1", &hello{Protocol: protocol, Boot: boot, Description: Description{Disk: &stack.Disk{ID: boot}}}).update()
		if got := m.server.Sessions()["n1"].Description.Disk; got.ID != "original" {
			t.Errorf("the leader uses the disk of the %s", got.ID)
		}
	}
}

func TestARebootIsServedAtOnceButWaitsForTheLease(t *testing.T) {
	w := newWorld(t)
	w.add("m1", func(int) Terms { return Terms{Beat: time.Second, Lease: testTimeout} })
	w.lead("m1", newCore())
	w.raw(t.Context(), "n1", "m1", &hello{Protocol: protocol, Boot: "a"})
	r := w.raw(t.Context(), "n1", "m1", &hello{Protocol: protocol, Boot: "b"})
	r.update()
	r.say(&fromClient{Beat: &heartbeat{1}})
	c := NewClient(ClientConfig{Node: "n1"})
	s := idleSession(c)
	s.synced, s.unacked = true, []timedBeat{{1, time.Now()}}
	must(t, s.handle(r.next()))
	if ok, _ := holdsLease(c); ok || len(s.unacked) > 0 {
		t.Errorf("lease: %t, unanswered heartbeats: %d", ok, len(s.unacked))
	}
}
