package dispatch

import (
	"runtime"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dhow-project/dhow/stack"
)

// link joins a subscription of node "n" to a replica without a session, so that
// a test decides when each step happens.
type link struct {
	t       fataler
	sub     *subscription
	replica *replica
	piped   bool // messages skip JSON, as on the leader's own node
	limit   int  // bytes of a part
}

// newLink connects a replica to a new leader.
func newLink(t fataler, core Core, r *replica) *link {
	p, err := newPublisher(core, newSpecCache())
	must(t, err)
	h := &hello{Protocol: protocol}
	r.fillHello(h)
	h = viaJSON(t, h)
	must(t, h.check())
	return &link{t: t, sub: p.subscribe("n", h), replica: r, limit: partSize}
}

// parts returns the next batch as the node receives it.
func (l *link) parts() []*update {
	must(l.t, l.sub.publisher.publish())
	b, index, err := l.sub.next()
	must(l.t, err)
	if l.piped {
		return b.encode(index, l.limit)
	}
	return viaJSON(l.t, b.encode(index, l.limit))
}

// sync applies the next batch and returns it.
func (l *link) sync() batch {
	parts := l.parts()
	b, err := decodeBatch(parts...)
	must(l.t, err)
	must(l.t, l.replica.apply(b, parts[0].Index))
	return b
}

// movingCore changes after the publisher has read it and before the tasks are read.
type movingCore struct {
	*fakeCore
	move func()
}

func (c *movingCore) Assignments(node string) []stack.Assignment {
	if f := c.move; f != nil {
		c.move = nil
		f()
	}
	return c.fakeCore.Assignments(node)
}

// A task arrives with networks and ports that are at least as new. Otherwise its
// container could join a network that has been replaced.
func TestTasksComeWithWhatTheyNeed(t *testing.T) {
	for name, touch := range map[string]func(*link){
		"in the first batch": func(l *link) {
			_, _, err := l.sub.publisher.subscribe("other", &hello{}).next() // loads the directory early
			must(l.t, err)
		},
		"when all tasks are read":   func(l *link) { l.sync(); l.sub.markTasks(nil) },
		"when another task is read": func(l *link) { l.sync(); l.sub.markTasks([]string{"t0"}) },
	} {
		t.Run(name, func(t *testing.T) {
			core, r := &movingCore{fakeCore: newCore()}, newReplica()
			core.setView(View{Networks: []stack.Network{{Name: "front", ID: "old"}}})
			core.subscribe("n", "")
			core.subscribe("other", "")
			l := newLink(t, core, r)
			touch(l)
			core.move = func() {
				core.setView(View{Networks: []stack.Network{{Name: "front", ID: "new"}}})
				core.setDirectory("", &stack.Directory{Published: []stack.Published{{Service: "shop/web"}}}, stack.PublishedKey("shop/web"))
				core.place("n", task("t1", &stack.Service{Name: "web"}, &stack.Stack{Name: "shop"}))
			}
			l.sync()
			if len(r.assignments) != 1 || len(r.view.Networks) != 1 || r.view.Networks[0].ID != "new" {
				t.Errorf("%d tasks, networks %+v", len(r.assignments), r.view.Networks)
			}
			if d := r.directories[""]; d == nil || len(d.Published) != 1 {
				t.Errorf("published: %+v", d)
			}
		})
	}
}

func TestAReaderBehindTheLogGetsTheWholeTable(t *testing.T) {
	core, r, d := newCore(), newReplica(), directory(4)
	core.setDirectory("net", directory(5))
	core.subscribe("n", "net")
	l := newLink(t, core, r)
	l.sync()
	for range 5 * minLog {
		d = with(d, 0, func(e *stack.Endpoint) { e.Ready = !e.Ready })
		core.setDirectory("net", d)
		must(t, l.sub.publisher.publish())
	}
	if n := len(l.sub.publisher.feeds[directoryTable("net")].log); n > 3*minLog {
		t.Errorf("the log has %d entries", n)
	}
	l.sync()
	if diff := cmp.Diff(d, r.directories["net"]); diff != "" {
		t.Error(diff)
	}
}

func TestTheLeaderForgetsSpecsThatNoTaskUses(t *testing.T) {
	core := newCore()
	a := task("t1", &stack.Service{Name: "web"}, &stack.Stack{Name: "shop"})
	a.Secrets = map[string][]byte{"key": []byte("hush")}
	core.place("n", a)
	l := newLink(t, core, newReplica())
	cached := func() (n int) {
		runtime.GC()
		for range l.sub.publisher.specs.specs.Range {
			n++
		}
		return n
	}
	l.sync()
	if n := cached(); n != 3 {
		t.Errorf("%d of 3 specs are cached", n)
	}
	core.place("n")
	l.sync()
	eventually(t, "an empty cache", func() bool { return cached() == 0 })
}
