package dispatch

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// fleet is a large fixture of containers, spread over networks and nodes.
type fleet struct {
	core  *fakeCore
	nodes int
	peers []*fakePeer

	bytes, updates atomic.Int64
}

func newFleet(nodes, networks, services, endpoints int) *fleet {
	c := &fleet{core: newCore(), nodes: nodes}
	topics := make([]map[string]bool, nodes)
	for n := range topics {
		topics[n] = map[string]bool{"": true}
	}
	c.core.directories[""] = &stack.Directory{}
	for i := range endpoints {
		network, node := fmt.Sprintf("net-%03d", i%networks), (i*7+i/networks*13)%nodes
		topics[node][network] = true
		d := c.core.directories[network]
		if d == nil {
			d = &stack.Directory{}
			c.core.directories[network] = d
		}
		service := fmt.Sprintf("stack/service-%04d", i%services)
		d.Endpoints = append(d.Endpoints, stack.Endpoint{
			ID: fmt.Sprintf("task-%05d", i), Network: network, Node: nodeName(node), Container: fmt.Sprintf("%064d", i), Service: service, Up: true, Ready: true,
			Name: fmt.Sprint("stack-service-", i), IPv4: fmt.Sprintf("10.%d.%d.%d", i%networks, i/250%250, i%250+2), Names: []string{fmt.Sprintf("%012d", i)}, Aliases: []string{"service"},
		})
		if i < services {
			d.Services = append(d.Services, stack.ServiceAddress{Service: service, IPv4: fmt.Sprintf("10.250.%d.%d", i/250, i%250+1), Names: []string{"service"}})
		}
	}
	for n := range topics {
		for t := range topics[n] {
			c.core.topics[nodeName(n)] = append(c.core.topics[nodeName(n)], t)
		}
		c.peers = append(c.peers, &fakePeer{client: NewClient(ClientConfig{}), bytes: &c.bytes, updates: &c.updates})
	}
	return c
}

func nodeName(n int) string { return fmt.Sprintf("node-%03d", n) }

// call opens a session for each node and waits until all are up to date.
func (c *fleet) call(t testing.TB) (r *leaderTerm, stop func()) {
	r = idleTerm(t, c.core)
	ctx, cancel := context.WithCancel(context.Background())
	if err := r.publisher.publish(); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for n, d := range c.peers {
		d.connect(ctx, &all, r, nodeName(n))
	}
	for _, d := range c.peers {
		<-d.whole
	}
	return r, func() { cancel(); all.Wait() }
}

// readers finds the subscribers of a network.
func (c *fleet) readers(network string) (out []*fakePeer) {
	for n, d := range c.peers {
		for _, t := range c.core.topics[nodeName(n)] {
			if t == network {
				out = append(out, d)
			}
		}
	}
	return out
}

// change sets one container's readiness and waits until all subscribers of its network have the delta.
func (c *fleet) change(t testing.TB, r *leaderTerm, network string, i int) {
	d := with(c.core.directories[network], i, func(e *stack.Endpoint) { e.Ready = !e.Ready })
	c.core.setDirectory(network, d, stack.EndpointKey(d.Endpoints[i].ID))
	if err := r.publisher.publish(); err != nil {
		t.Fatal(err)
	}
	for _, d := range c.readers(network) {
		<-d.whole
	}
}

// The cost of a change depends only on its subscribers. The cluster has 5,000
// containers of 1,000 services in 200 networks on 100 nodes.
func TestAChangeCostsWhatItsReadersGet(t *testing.T) {
	c := newFleet(100, 200, 1000, 5000)
	began := time.Now()
	r, stop := c.call(t)
	t.Logf("all of it: %v, %d bytes for each of %d nodes", time.Since(began).Round(time.Millisecond), c.bytes.Load()/100, c.nodes)
	readers := len(c.readers("net-007"))
	c.bytes.Store(0)
	c.updates.Store(0)
	c.core.asked = 0
	began = time.Now()
	c.change(t, r, "net-007", 3)
	t.Logf("one container's change: %v, %d bytes for %d nodes", time.Since(began).Round(10*time.Microsecond), c.bytes.Load(), readers)
	if n := int(c.updates.Load()); n != readers || readers > 30 {
		t.Errorf("%d nodes were updated, %d have something in the network", n, readers)
	}
	if n := c.bytes.Load() / int64(readers); n > 700 {
		t.Errorf("one container's change is %d bytes for each node", n)
	}
	if c.core.asked != 1 {
		t.Errorf("the state was asked for %d records to tell of one", c.core.asked)
	}
	stop()
	shown := c.peers[0].client.Directory("net-000")
	c.bytes.Store(0)
	began = time.Now()
	_, stop = c.call(t)
	defer stop()
	each := c.bytes.Load() / int64(c.nodes)
	t.Logf("calls after a leader change: %v, %d bytes for each node", time.Since(began).Round(time.Millisecond), each)
	if each > 400 {
		t.Errorf("%d bytes for a node that has all already", each)
	}
	if c.peers[0].client.Directory("net-000") != shown {
		t.Error("what has not changed is another pointer")
	}
}

// BenchmarkDirectoryChange measures sending one container's change from the state to
// the sessions of its network's nodes.
func BenchmarkDirectoryChange(b *testing.B) {
	c := newFleet(100, 200, 1000, 5000)
	r := idleTerm(b, c.core)
	for n := range c.nodes {
		_, _, err := r.publisher.subscribe(nodeName(n), &hello{}).next()
		must(b, err)
	}
	d := c.core.directories["net-000"]
	c.core.directories["net-000"] = with(d, 3, func(*stack.Endpoint) {})
	b.ReportAllocs()
	for b.Loop() {
		e := &c.core.directories["net-000"].Endpoints[3]
		e.Ready = !e.Ready
		c.core.do(Touched{Topics: map[string][]string{"net-000": {stack.EndpointKey(e.ID)}}}, func() {})
		must(b, r.publisher.publish())
	}
}

// BenchmarkDirectoryTaken measures applying one container's change on a node.
func BenchmarkDirectoryTaken(b *testing.B) {
	for _, size := range []int{25, 5000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			r, id, d := newReplica(), directoryTable("net"), directory(size)
			must(b, r.apply(batch{id: {put: splitDirectory(d)}}, 0))
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				e := d.Endpoints[i%size]
				e.Ready = i/size%2 == 1
				must(b, r.apply(batch{id: {put: table{stack.EndpointKey(e.ID): {value: e}}}}, 0))
			}
		})
	}
}
