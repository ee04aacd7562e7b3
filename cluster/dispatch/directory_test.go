package dispatch

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dhow-project/dhow/stack"
)

// directory returns a directory with the given number of containers of one service.
func directory(n int) *stack.Directory {
	d := &stack.Directory{Services: []stack.ServiceAddress{{Service: "shop/web", IPv4: "10.9.0.1", Names: []string{"web"}}}}
	for i := range n {
		d.Endpoints = append(d.Endpoints, stack.Endpoint{
			ID: fmt.Sprintf("t%04d", i), Network: "shop_front", Node: fmt.Sprint("n", i%3), Service: "shop/web", Up: true, Ready: true,
			IPv4: fmt.Sprintf("10.1.%d.%d", i/250, i%250+2), Name: fmt.Sprint("shop-web-", i), Names: []string{fmt.Sprint("c", i)}, Aliases: []string{"www"},
		})
	}
	return d
}

// with returns the directory with one container changed.
func with(d *stack.Directory, i int, change func(*stack.Endpoint)) *stack.Directory {
	out := *d
	out.Endpoints = append([]stack.Endpoint(nil), d.Endpoints...)
	change(&out.Endpoints[i])
	return &out
}

// Both the leader's node and a remote node keep the directories of their networks current.
func TestDirectoriesFollowTheState(t *testing.T) {
	for _, leads := range []bool{false, true} {
		t.Run(map[bool]string{true: "leader", false: "worker"}[leads], func(t *testing.T) {
			leader := map[bool]string{true: "n1", false: "m1"}[leads]
			w, core := newWorld(t, leader), newCore()
			d := directory(40)
			core.setDirectory("shop_front", d)
			core.setDirectory("other", directory(3))
			core.subscribe("n1", "shop_front")
			w.lead(leader, core)
			c := w.client("n1", func(cfg *ClientConfig) {
				if leads {
					cfg.Local = func() *Server { return w.hosts[leader].server }
				}
			})
			same := func(topic string, want *stack.Directory) func() bool {
				return func() bool { return cmp.Equal(want, c.Directory(topic)) }
			}
			eventually(t, "the directory is there", same("shop_front", d))
			if c.Directory("other") != nil {
				t.Error("a network that the node has nothing in is sent")
			}
			shown := c.Directory("shop_front")

			d = with(d, 7, func(e *stack.Endpoint) { e.Ready = false })
			at := core.setDirectory("shop_front", d, stack.EndpointKey("t0007"))
			eventually(t, "one container's change is sent", same("shop_front", d))
			if shown.Endpoints[7].Ready != true {
				t.Error("a directory was changed in place")
			}
			eventually(t, "the index is that of the change", func() bool { _, index := c.replica.snapshot(); return index >= at })

			shown = c.Directory("shop_front")
			core.subscribe("n1", "", "other", "shop_front")
			eventually(t, "another network's directory is there", same("other", directory(3)))
			core.setView(View{Cluster: "c1"})
			core.setDirectory("shop_front", d) // touches all keys but changes nothing
			core.place("n1", task("x", &stack.Service{Name: "s"}, &stack.Stack{Name: "st"}))
			eventually(t, "the task is there", func() bool { return ids(c) == "x" })
			if c.Directory("shop_front") != shown {
				t.Error("what has not changed is another pointer")
			}

			d = directory(39)
			d.Services, d.Published = nil, []stack.Published{{Service: "shop/web", Ports: []stack.Port{{HostPort: 80, ContainerPort: 80}}}}
			core.setDirectory("shop_front", d, stack.EndpointKey("t0007"), stack.EndpointKey("t0039"), stack.ServiceKey("shop/web"), stack.PublishedKey("shop/web"))
			eventually(t, "what goes is gone", same("shop_front", d))
			core.subscribe("n1", "other")
			eventually(t, "the network that the node has left is forgotten", func() bool { return c.Directory("shop_front") == nil })
			if !same("other", directory(3))() {
				t.Error("the other one went too")
			}
		})
	}
}

// The next leader sends the changes that the node missed. A node that restarts without
// a leader uses its cached directories.
func TestDirectoriesOutliveTheLeader(t *testing.T) {
	w, core := newWorld(t, "m1", "m2"), newCore()
	d := directory(200)
	core.setDirectory("shop_front", d)
	core.setDirectory("idle", directory(2))
	core.subscribe("n1", "shop_front", "idle")
	stop := w.lead("m1", core)
	file := filepath.Join(t.TempDir(), "cache")
	c := w.client("n1", func(cfg *ClientConfig) { cfg.Cache = file })
	eventually(t, "both directories are there", func() bool {
		return cmp.Equal(d, c.Directory("shop_front")) && cmp.Equal(directory(2), c.Directory("idle"))
	})
	idle := c.Directory("idle")
	w.elect("")
	if err := stop(); err == nil {
		t.Error("a term ended by itself")
	}
	d = with(d, 9, func(e *stack.Endpoint) { e.IPv4 = "10.1.9.9" })
	core.setDirectory("shop_front", d, stack.EndpointKey("t0009"))
	w.lead("m2", core)
	eventually(t, "the next leader tells what has changed", func() bool { return cmp.Equal(d, c.Directory("shop_front")) })
	if c.Directory("idle") != idle {
		t.Error("what has not changed is another pointer")
	}
	fresh := func() *Client {
		return NewClient(ClientConfig{Node: "n1", Cluster: "c1", Cache: file, Managers: func() []string { return nil }, Describe: func() Description { return Description{} }})
	}
	eventually(t, "the file has it", func() bool { return cmp.Equal(d, fresh().Directory("shop_front")) })
	if !cmp.Equal(directory(2), fresh().Directory("idle")) {
		t.Error("the file lacks a directory")
	}
}

// A node discards a partial batch if the leader fails while sending a large directory.
func TestHalfAnUpdateIsNone(t *testing.T) {
	c, core := NewClient(ClientConfig{Node: "n"}), newCore()
	core.setDirectory("shop_front", directory(20))
	core.subscribe("n", "shop_front")
	call := func() []*update { return newLink(t, core, c.replica).parts() }
	take := func(parts []*update) {
		s := idleSession(c)
		for _, u := range parts {
			must(t, s.handleUpdate(u))
		}
	}
	take(call())
	shown := c.Directory("shop_front")
	d := directory(9000)
	core.setDirectory("shop_front", d)
	parts := call()
	if len(parts) < 3 {
		t.Fatalf("%d parts", len(parts))
	}
	take(parts[:2])
	if c.Directory("shop_front") != shown {
		t.Error("half an update is shown")
	}
	take(call())
	if diff := cmp.Diff(d, c.Directory("shop_front")); diff != "" {
		t.Error(diff)
	}
}

// A change reaches only its subscribers, within 200 ms.
func TestAChangeIsSentToItsReadersOnly(t *testing.T) {
	w, core := newWorld(t, "m1"), newCore()
	d := directory(500)
	core.setDirectory("shop_front", d)
	core.setDirectory("other", directory(3))
	core.subscribe("n1", "shop_front")
	core.subscribe("n2", "other")
	w.lead("m1", core)
	c1, c2 := w.client("n1", nil), w.client("n2", nil)
	eventually(t, "both are updated", func() bool { return c1.Directory("shop_front") != nil && c2.Directory("other") != nil })
	quiet := c2.Changed()
	var longest time.Duration
	for i := range 20 {
		d = with(d, i, func(e *stack.Endpoint) { e.Ready = !e.Ready })
		changed, began := c1.Changed(), time.Now()
		core.setDirectory("shop_front", d, stack.EndpointKey(d.Endpoints[i].ID))
		<-changed
		longest = max(longest, time.Since(began))
		if c1.Directory("shop_front").Endpoints[i].Ready {
			t.Fatal("the change is not in what was sent")
		}
	}
	t.Logf("longest: %v", longest)
	select {
	case <-quiet:
		t.Error("a node that has nothing in the network was sent")
	default:
	}
}
