package dispatch

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func inVirtualTime(t *testing.T, test func(*testing.T)) {
	if raceEnabled {
		t.Skip("testing/synctest crashes under the race detector before Go 1.27")
	}
	synctest.Test(t, test)
}

// managerClient starts the client of manager "n" with the cache of sampleCore.
func (w *world) managerClient() *Client {
	data, err := os.ReadFile("testdata/cache.json")
	must(w.t, err)
	path, own := filepath.Join(w.t.TempDir(), "cache.json"), w.hosts["n"].server
	must(w.t, os.WriteFile(path, data, 0o600))
	return w.client("n", func(cfg *ClientConfig) {
		cfg.Cache, cfg.Wake = path, own.cfg.LeaderChanged
		cfg.Local = func() *Server { return map[string]*Server{"n": own}[own.cfg.Leader()] }
	})
}

func TestASlowQuorumKeepsTheLeadersOwnLease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const delay = 1800 * time.Millisecond // a remote node would look for another leader
		w, core := newWorld(t, "n"), sampleCore()
		core.verify = func(ctx context.Context) error { sleep(ctx, delay); return ctx.Err() }
		w.lead("n", core)
		c := w.managerClient()
		eventually(t, "a lease", func() bool { ok, _ := holdsLease(c); return ok })
		for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(50 * time.Millisecond) {
			if ok, _ := holdsLease(c); !ok || c.Sessions() != 1 {
				t.Fatalf("after %v: lease %v, %d sessions", time.Since(start), ok, c.Sessions())
			}
		}
	})
}

func TestTheLeaseStartsWithASlowFirstBatch(t *testing.T) {
	for _, delay := range []time.Duration{100 * time.Millisecond, 7500 * time.Millisecond} {
		inVirtualTime(t, func(t *testing.T) {
			w := newWorld(t, "n")
			w.lead("n", &movingCore{sampleCore(), func() { time.Sleep(delay) }})
			c := w.managerClient()
			time.Sleep(delay - time.Millisecond)
			before, _ := holdsLease(c)
			<-c.Ready()
			if after, _ := holdsLease(c); before || !after || c.Sessions() != 1 {
				t.Errorf("batch after %v: lease before it %v, with it %v, %d sessions", delay, before, after, c.Sessions())
			}
		})
	}
}

func TestALeadingNodePrefersItsStateToTheCache(t *testing.T) {
	const delay = 2 * cacheDelay
	for name, tc := range map[string]struct {
		then  func(*world)
		ready time.Duration
		want  Core
	}{
		"its term starts late":    {func(w *world) { w.lead("n", sampleCore()) }, delay, sampleCore()},
		"it loses the leadership": {func(w *world) { w.elect("") }, delay, redactedCore{sampleCore()}},
		"its term never starts":   {func(*world) {}, leaderCacheDelay, redactedCore{sampleCore()}},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				w, start := newWorld(t, "n"), time.Now()
				w.elect("n")
				c := w.managerClient()
				defer time.AfterFunc(delay, func() { tc.then(w) }).Stop()
				<-c.Ready()
				if got := time.Since(start); got != tc.ready {
					t.Fatalf("ready after %v, want %v", got, tc.ready)
				}
				synctest.Wait()
				checkReplica(t, tc.want, c.replica)
			})
		})
	}
}

func TestHeartbeatsDoNotWaitForThePublisher(t *testing.T) {
	w := newWorld(t, "n")
	server := w.hosts["n"].server
	w.lead("n", sampleCore())
	eventually(t, "a term", func() bool { return server.term.Load() != nil })
	p := server.term.Load().publisher
	p.mu.Lock() // as during a long read of the state
	defer p.mu.Unlock()

	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	st := server.pipe(ctx)
	must(t, st.send(&fromClient{Hello: &hello{Protocol: protocol}}))
	must(t, st.send(&fromClient{Beat: &heartbeat{1}}))
	for acked := false; !acked; {
		m, err := st.receive()
		must(t, err)
		acked = m.Ack != nil
	}
}
