package dispatch

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// fakePeer is a node without a network. It encodes the messages for it, as gRPC
// would, and counts them.
type fakePeer struct {
	hello          hello         // for its next session, unless it has a client
	client         *Client       // applies the updates; nil: only checksums are kept
	whole          chan struct{} // a whole batch has arrived
	bytes, updates *atomic.Int64
}

// connect starts a session that lasts until ctx ends.
func (p *fakePeer) connect(ctx context.Context, all *sync.WaitGroup, term *leaderTerm, node string) {
	p.whole = make(chan struct{}, 64)
	h, apply := p.hello, p.keepChecksums
	if p.client != nil {
		p.client.replica.fillHello(&h)
		s := idleSession(p.client)
		apply = func(_ *update, data []byte) error {
			m, err := unmarshal[*fromServer](data)
			if err != nil {
				return err
			}
			return s.handle(m)
		}
	}
	st := pipeEnd[fromServer, fromClient](ctx, nil, nil)
	st.send = func(m *fromServer) error {
		data, err := json.Marshal(m)
		p.bytes.Add(int64(len(data)))
		if err != nil || m.Update == nil {
			return err
		}
		if err := apply(m.Update, data); err != nil || m.Update.More {
			return err
		}
		p.updates.Add(1)
		p.whole <- struct{}{}
		return nil
	}
	all.Go(func() { newSession(term, node, st, remoteLimits).run(ctx, &h) })
}

func (p *fakePeer) keepChecksums(u *update, _ []byte) error {
	for _, t := range u.Tasks {
		p.hello.Tasks[t.Task.ID] = t.Sum
	}
	for _, s := range u.Specs {
		p.hello.Specs = append(p.hello.Specs, s.Ref)
	}
	return nil
}

// TestTenThousandSessions measures the leader's cost, excluding the network and its buffers.
func TestTenThousandSessions(t *testing.T) {
	nodes, each := 10_000, 100
	if os.Getenv("DHOW_TEST_SCALE") == "" || raceEnabled {
		nodes = 500 // the full size (DHOW_TEST_SCALE=1) uses all CPUs for half a minute
	}
	core := newCore()
	core.view.Cluster = "c"
	var services []*stack.Service
	st := &stack.Stack{Name: "shop"}
	for i := range 50 {
		services = append(services, &stack.Service{Name: fmt.Sprint("web", i), Container: stack.ContainerSpec{Image: "web:1", Env: []string{"A=1", "B=2"}}})
	}
	id := func(n int) string { return fmt.Sprintf("node-%05d", n) }
	for n := range nodes {
		for i := range each {
			core.tasks[id(n)] = append(core.tasks[id(n)], task(fmt.Sprintf("task-%05d-%03d", n, i), services[i%len(services)], st))
		}
		core.view.Nodes = append(core.view.Nodes, Node{ID: id(n), Hostname: id(n), Addr: "10.0.0.1:2377", Role: stack.RoleWorker})
	}
	var bytes, updates atomic.Int64
	var base runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&base)

	// round connects all nodes, each with the checksums of its previous session.
	round := func(what string, peers []*fakePeer) (r *leaderTerm, stop func()) {
		r = idleTerm(t, core)
		ctx, cancel := context.WithCancel(context.Background())
		start := time.Now()
		bytes.Store(0)
		if err := r.publisher.publish(); err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for n, e := range peers {
			e.connect(ctx, &all, r, id(n))
		}
		for _, e := range peers {
			<-e.whole
		}
		t.Logf("%s: %v, %d bytes for each of %d nodes with %d tasks", what, time.Since(start).Round(time.Millisecond), bytes.Load()/int64(nodes), nodes, each)
		return r, func() { cancel(); all.Wait() }
	}
	peers := make([]*fakePeer, nodes)
	for n := range peers {
		peers[n] = &fakePeer{hello: hello{Protocol: protocol, Tasks: map[string]uint64{}}, bytes: &bytes, updates: &updates}
	}
	sums := idleTerm(t, core).publisher.feeds[clusterTable].records.digest(maxBuckets)
	for n := range peers {
		peers[n].hello.Buckets = sums // skip the shared view, whose first transfer is bound by the network
	}
	r, stop := round("first calls", peers)
	var full runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&full)
	t.Logf("memory of a session: %d bytes in the heap, %d in stacks", (full.HeapAlloc-base.HeapAlloc)/uint64(nodes), (full.StackInuse-base.StackInuse)/uint64(nodes))

	// One task of one node.
	updates.Store(0)
	start := time.Now()
	changed := core.tasks[id(7)]
	changed[3].Task.Desired = stack.DesiredStop
	core.do(Touched{Nodes: map[string][]string{id(7): {changed[3].Task.ID}}}, func() {})
	if err := r.publisher.publish(); err != nil {
		t.Fatal(err)
	}
	<-peers[7].whole
	t.Logf("one task changed: %v", time.Since(start).Round(10*time.Microsecond))
	if n := updates.Load(); n != 1 {
		t.Errorf("%d updates for one node's change", n)
	}

	// One node's address, which all receive.
	start = time.Now()
	core.do(Touched{View: true}, func() { core.view.Nodes[5].Addr = "10.0.0.9:2377" })
	if err := r.publisher.publish(); err != nil {
		t.Fatal(err)
	}
	for _, e := range peers {
		<-e.whole
	}
	t.Logf("one node's address, sent to all: %v", time.Since(start).Round(time.Millisecond))
	core.view.Nodes[5].Addr = "10.0.0.1:2377"

	stop()
	bytes.Store(0)
	_, stop = round("calls after a leader change", peers)
	if n := bytes.Load() / int64(nodes); n > 400 {
		t.Errorf("%d bytes for a node that has all already", n)
	}
	stop()
}
