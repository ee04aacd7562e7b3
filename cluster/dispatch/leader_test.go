package dispatch

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// quick holds short timings for tests that wait for a lease to expire.
func quick(int) Terms { return Terms{Beat: 50 * time.Millisecond, Lease: 400 * time.Millisecond} }

// Nodes find a new leader as soon as it is elected, and receive no record twice.
func TestALeaderChangeTakesNobodyLong(t *testing.T) {
	w := newWorld(t, "m1", "m2", "m3")
	core := newCore()
	st, svc := &stack.Stack{Name: "shop"}, &stack.Service{Name: "web"}
	core.place("n1", task("t1", svc, st))
	core.setView(View{Cluster: "c1", Nodes: []Node{{ID: "m1", Role: stack.RoleManager}}})
	stop := w.lead("m1", core)
	c := w.client("n1", nil)
	eventually(t, "a session with m1", func() bool { return c.Leader() == "m1" && ids(c) == "t1" })

	w.sever("m1")
	w.elect("")
	stop()
	eventually(t, "no session", func() bool { return c.Leader() == "" })
	if ids(c) != "t1" {
		t.Error("without a leader the node forgot its task")
	}
	before := c.Assignments("n1")[0].Service
	w.lead("m2", core)
	since := time.Now()
	eventually(t, "a session with m2", func() bool { return c.Leader() == "m2" })
	t.Logf("back after %v", time.Since(since).Round(time.Millisecond))
	core.place("n1", task("t1", svc, st), task("t2", svc, st))
	eventually(t, "an update from m2", func() bool { return ids(c) == "t1 t2" })
	if c.Assignments("n1")[0].Service != before {
		t.Error("what the node had was sent again")
	}

	// A leader that steps down notifies its nodes.
	w.elect("m3")
	w.lead("m3", core)
	go w.hosts["m2"].server.term.Load().end("m3")
	since = time.Now()
	eventually(t, "a session with m3", func() bool { return c.Leader() == "m3" })
	t.Logf("over to m3 after %v", time.Since(since).Round(time.Millisecond))
}

// Followers name a dead leader until their election timeout. Nodes that already know it
// is dead wait at those followers for the election.
func TestTheOthersHearOfADeadLeaderLater(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "m1", "m2", "m3")
	core := newCore()
	stop := w.lead("m1", core)
	c := w.client("n1", nil)
	eventually(t, "a session with m1", func() bool { return c.Leader() == "m1" })
	w.sever("m1")
	stop()
	eventually(t, "no session", func() bool { return c.Leader() == "" })
	<-time.After(1200 * time.Millisecond) // meanwhile m2 and m3 still name m1
	w.lead("m2", core)
	since := time.Now()
	eventually(t, "a session with m2", func() bool { return c.Leader() == "m2" })
	t.Logf("found %v after the election", time.Since(since).Round(time.Millisecond))
}

func TestADeadManagerInTheListDelaysLittle(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "m3")
	w.lead("m3", newCore())
	c := w.client("n1", func(cfg *ClientConfig) {
		cfg.Managers = func() []string { return []string{"m1", "m2", "m3"} }
		dial := cfg.Dial
		cfg.Dial = w.hang(dial, "m1", "m2")
	})
	since := time.Now()
	eventually(t, "a session", func() bool { return c.Leader() == "m3" })
	t.Logf("after %v", time.Since(since).Round(time.Millisecond))
}

// A node leaves a leader that gossip suspects, without waiting for a timeout.
func TestASuspectIsLeft(t *testing.T) {
	w := newWorld(t, "m1", "m2")
	core := newCore()
	w.lead("m1", core)
	c := w.client("n1", nil)
	eventually(t, "a session with m1", func() bool { return c.Leader() == "m1" })
	w.elect("m2")
	w.lead("m2", core)
	w.mu.Lock()
	w.cut["m1"] = true // the open connection does not break
	w.mu.Unlock()
	c.Suspect("m1")
	eventually(t, "a session with m2", func() bool { return c.Leader() == "m2" })
}

// Leases expire while the leader cannot verify its leadership. They expire on the node
// before they do on the leader.
func TestALeaseEndsOnTheNodeFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.add("m1", quick)
	core := newCore()
	w.lead("m1", core)
	c := w.client("n1", nil)
	eventually(t, "a lease", func() bool { ok, _ := holdsLease(c); return ok })
	core.mu.Lock()
	core.verify = func(ctx context.Context) error { <-ctx.Done(); return errors.New("cut off") }
	core.mu.Unlock()
	var until time.Time
	eventually(t, "its end", func() bool {
		ok, end := holdsLease(c)
		if s := h.server.Sessions()["n1"]; ok && s.LeaseEnds.Before(end) {
			t.Fatalf("the leader's view ends at %v, the node's at %v", s.LeaseEnds, end)
		}
		until = end
		return !ok
	})
	if time.Now().Before(until) {
		t.Error("it ended before its time")
	}
	core.mu.Lock()
	core.verify = nil
	core.mu.Unlock()
	eventually(t, "a new lease", func() bool { ok, _ := holdsLease(c); return ok })
}

// A node without heartbeats loses its session and its lease.
func TestASilentNodeIsDisconnected(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.add("m1", quick)
	w.lead("m1", newCore())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := w.raw(ctx, "n1", "m1", &hello{Protocol: protocol})
	eventually(t, "a session", func() bool { return h.server.Sessions()["n1"].Connected })
	for m := r.next(); ; m = r.next() { // sends no heartbeat
		if m.Bye != nil {
			break
		}
	}
	eventually(t, "no session", func() bool { return !h.server.Sessions()["n1"].Connected })
	eventually(t, "the end of its lease", func() bool { return !time.Now().Before(h.server.Sessions()["n1"].LeaseEnds) })
}

// A leader that was frozen expires no lease, because it may have missed heartbeats.
func TestALeaderThatStoodStillJudgesNobody(t *testing.T) {
	r := idleTerm(t, newCore())
	before := time.Now()
	r.nodes["n1"] = &registration{heard: before, leaseEnds: before.Add(5 * time.Second)}
	later := before.Add(30 * time.Second)
	r.expire(later)
	heard, ends := r.nodes["n1"].heard, r.nodes["n1"].leaseEnds
	if heard.Before(later) || ends.Before(later.Add(5*time.Second)) || r.nodes["n1"].expired {
		t.Errorf("after 30 s: heard %v, ends %v, expired %v", heard.Sub(before), ends.Sub(before), r.nodes["n1"].expired)
	}
	for d := 250 * time.Millisecond; d <= 6*time.Second; d += 250 * time.Millisecond {
		r.expire(later.Add(d))
	}
	if !r.nodes["n1"].expired {
		t.Error("it goes on for ever")
	}
}

// A node that was frozen ignores buffered messages, because they are stale.
func TestANodeThatStoodStillTrustsNothingOld(t *testing.T) {
	c := NewClient(ClientConfig{Node: "n1"})
	terms := Terms{Beat: time.Second, Lease: 5 * time.Second}
	woke := time.Now()
	r := idleSession(c)
	r.started, r.synced, r.unacked = woke.Add(-60*time.Second), true, []timedBeat{{1, woke.Add(-31 * time.Second)}}
	if err := r.handle(&fromServer{Ack: &ack{Seq: 1, Terms: terms}}); err != nil {
		t.Fatal(err)
	}
	if ok, _ := holdsLease(c); ok {
		t.Error("an old acknowledgement gave a lease")
	}
	err := r.handle(&fromServer{Update: &update{}})
	if err == nil || !strings.Contains(err.Error(), "lease has ended") {
		t.Errorf("an old update: %v", err)
	}
	select {
	case <-c.Ready():
		t.Error("it was taken in")
	default:
	}
}

// The leader's own node needs no connection. It loses its lease when leadership cannot be verified.
func TestANodeThatLeadsItself(t *testing.T) {
	w := newWorld(t)
	core := newCore()
	st, svc := &stack.Stack{Name: "shop"}, &stack.Service{Name: "web"}
	core.place("m1", task("t1", svc, st))
	core.setView(View{Cluster: "c1", Networks: []stack.Network{{Name: "bridge"}}})
	h := w.add("m1", quick)
	w.lead("m1", core)
	c := w.client("m1", func(cfg *ClientConfig) {
		cfg.Local, cfg.Dial = func() *Server { return h.server }, nil
	})
	eventually(t, "its task", func() bool { return ids(c) == "t1" && len(c.View().Networks) == 1 })
	if err := c.Report(t.Context(), []stack.TaskReport{{Task: "t1", Status: stack.TaskStatus{State: stack.TaskRunning}}}); err != nil {
		t.Fatal(err)
	}
	core.place("m1")
	eventually(t, "no task", func() bool { return ids(c) == "" })
	eventually(t, "a lease", func() bool { ok, _ := holdsLease(c); return ok })
	eventually(t, "what it says of itself", func() bool {
		core.mu.Lock()
		defer core.mu.Unlock()
		return core.hellos["m1"].Node.Hostname == "m1"
	})
	core.mu.Lock()
	core.verify = func(context.Context) error { return errors.New("cut off") }
	core.mu.Unlock()
	eventually(t, "the lease's end", func() bool { ok, _ := holdsLease(c); return !ok })
}

// The node's old tasks may run elsewhere by now.
func TestThereIsNoLeaseBeforeTheFirstBatch(t *testing.T) {
	c := NewClient(ClientConfig{Node: "n1"})
	s := idleSession(c)
	s.unacked = []timedBeat{{1, time.Now()}, {2, time.Now()}}
	s.handleAck(&ack{Seq: 1, Terms: s.terms})
	before, _ := holdsLease(c)
	must(t, s.handleUpdate(&update{}))
	s.handleAck(&ack{Seq: 2, Terms: s.terms})
	if after, _ := holdsLease(c); before || !after {
		t.Errorf("lease before the batch: %v, after it: %v", before, after)
	}
}

// The node keeps the longer lease when a shrinking cluster gets shorter terms.
func TestShorterTermsDoNotCutALease(t *testing.T) {
	n, now, long := &registration{}, time.Now(), DefaultTerms(10_000)
	n.renew(now, long)
	n.renew(now.Add(long.Beat), DefaultTerms(1))
	if n.leaseEnds.Before(now.Add(long.Lease)) {
		t.Errorf("a lease of %v ends after %v", long.Lease, n.leaseEnds.Sub(now))
	}
}

// A manager's node switches between gRPC and the pipe and keeps its records.
func TestANodeGainsAndLosesTheLeadership(t *testing.T) {
	w, core := newWorld(t, "m1", "n"), sampleCore()
	own := w.hosts["n"].server
	c := w.client("n", func(cfg *ClientConfig) {
		cfg.Wake = own.cfg.LeaderChanged
		cfg.Local = func() *Server { return map[string]*Server{"n": own}[own.cfg.Leader()] }
	})
	var first *stack.Service
	for i, leader := range []string{"m1", "n", "m1"} {
		core.setView(View{Port: i + 1})
		stop := w.lead(leader, core)
		eventually(t, "a batch from "+leader, func() bool { return c.Leader() == leader && c.View().Port == i+1 })
		service := c.Assignments("n")[1].Service
		first = cmp.Or(first, service)
		if service != first {
			t.Errorf("%s sent a spec that the node had", leader)
		}
		stop()
	}
}
