package dispatch

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/dhow-project/dhow/stack"
)

// TestTheReplicaShowsTheState runs random changes, elections and restarts, over
// JSON and over a pipe. After each batch the node has exactly its part of the state.
func TestTheReplicaShowsTheState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{t: t, core: newCore(), replica: newReplica()}
		m.core.setView(View{Cluster: "c"})
		m.core.setDirectory("a", directory(40)) // more than one bucket
		m.elect()
		steps := []func(){m.changeTask, m.changeDirectory, m.changeTask, m.changeDirectory, m.changeView, m.changeTopics, m.elect, m.invalidate, m.restart}
		for range rapid.IntRange(10, 70).Draw(t, "steps") {
			steps[m.number("step", len(steps)-1)]()
			if m.flip("sync") {
				m.sync()
			}
		}
		m.sync()
		m.link.sub.close()
		if p := m.link.sub.publisher; len(p.feeds) != 1 || len(p.subscriptions) != 0 {
			t.Fatalf("%d feeds and %d subscriptions without a node", len(p.feeds), len(p.subscriptions))
		}
	})
}

type model struct {
	t       *rapid.T
	core    *fakeCore
	replica *replica
	link    *link
}

func (m *model) number(what string, most int) int { return rapid.IntRange(0, most).Draw(m.t, what) }
func (m *model) flip(what string) bool            { return rapid.Bool().Draw(m.t, what) }
func (m *model) text(what string) string          { return []string{"", "a", "b"}[m.number(what, 2)] }

// putOrDelete changes the element of a sorted list that has v's name. It
// returns the keys to touch: that element's, or sometimes nil for all.
func putOrDelete[T any](m *model, rt recordType[T], list *[]T, v T) []string {
	*list = slices.DeleteFunc(slices.Clone(*list), func(o T) bool { return rt.name(&o) == rt.name(&v) })
	if m.number("delete", 2) < 2 {
		*list = append(*list, v)
		slices.SortFunc(*list, func(a, b T) int { return strings.Compare(rt.name(&a), rt.name(&b)) })
	}
	if m.number("touch all", 3) == 3 {
		return nil
	}
	return []string{rt.prefix + rt.name(&v)}
}

func (m *model) changeTask() {
	a := task(fmt.Sprint("t", m.number("task", 8)), &stack.Service{Name: m.text("service")}, &stack.Stack{Name: m.text("stack")})
	a.Task.Restarts = uint64(m.number("restarts", 3))
	if m.flip("secret") {
		a.Secrets = map[string][]byte{"k": []byte(m.text("data"))}
	}
	if m.flip("config") {
		a.Configs = map[string][]byte{"k": []byte(m.text("data"))}
	}
	if m.flip("login") {
		a.Auth = &stack.RegistryAuth{Username: "ann", Password: m.text("password")}
	}
	list := m.core.tasks["n"]
	touched := Touched{Nodes: map[string][]string{"n": putOrDelete(m, assignmentRecords, &list, a)}}
	if m.number("log lost", 5) == 5 {
		touched = Touched{All: true}
	}
	m.core.do(touched, func() { m.core.tasks["n"] = list })
}

func (m *model) changeView() {
	v := m.core.View()
	v.Roots = m.text("roots")
	putOrDelete(m, nodeRecords, &v.Nodes, Node{ID: fmt.Sprint(m.number("node", 8)), Hostname: m.text("host")})
	putOrDelete(m, networkRecords, &v.Networks, stack.Network{Name: fmt.Sprint(m.number("network", 3))})
	m.core.setView(v)
}

func (m *model) changeDirectory() {
	topic, name := m.text("topic"), fmt.Sprintf("t%04d", m.number("name", 45))
	d := m.core.Directory(topic, nil)
	var keys []string
	switch m.number("type", 2) {
	case 0:
		keys = putOrDelete(m, endpointRecords, &d.Endpoints, stack.Endpoint{ID: name, Ready: m.flip("ready")})
	case 1:
		keys = putOrDelete(m, serviceRecords, &d.Services, stack.ServiceAddress{Service: name, Sticky: m.flip("sticky")})
	default:
		keys = putOrDelete(m, publishedRecords, &d.Published, stack.Published{Service: name, Local: m.flip("local")})
	}
	m.core.setDirectory(topic, d, keys...)
}

func (m *model) changeTopics() {
	m.core.subscribe("n", [][]string{{"", "a", "b"}, nil, {""}, {"a"}, {"a", "b"}}[m.number("topics", 4)]...)
}

func (m *model) elect() {
	m.link = newLink(m.t, m.core, m.replica)
	m.link.piped = m.flip("the node leads")
	m.link.limit = []int{partSize, 1, 1000}[m.number("part size", 2)]
}

func (m *model) invalidate() {
	m.replica.invalidate()
	m.elect()
}

func (m *model) restart() {
	m.sync()
	data, err := (&cache{replica: m.replica}).encode()
	must(m.t, err)
	m.replica = newReplica()
	must(m.t, (&cache{replica: m.replica}).decode(data))
	checkReplica(m.t, redactedCore{m.core}, m.replica)
	m.elect()
}

func (m *model) sync() {
	before := maps.Clone(m.replica.directories)
	m.link.sync()
	checkReplica(m.t, m.core, m.replica)
	for topic, d := range m.replica.directories {
		if was := before[topic]; was != d && reflect.DeepEqual(was, d) {
			m.t.Fatalf("topic %q has a new pointer to the same content", topic)
		}
	}
	if has, needs := len(m.replica.tables[specsTable]), len(m.link.sub.own.usedSpecs()); has != needs {
		m.t.Fatalf("the node keeps %d specs and needs %d", has, needs)
	}
}

// redactedCore is the part of a state that a node's cache keeps.
type redactedCore struct{ Core }

func (c redactedCore) Assignments(node string) []stack.Assignment {
	list := c.Core.Assignments(node)
	for i := range list {
		list[i].Auth, list[i].Secrets = nil, maps.Clone(list[i].Secrets)
		clear(list[i].Secrets)
	}
	return list
}

func (c redactedCore) View() View {
	v := c.Core.View()
	v.Keys = nil
	return v
}

// checkReplica compares the replica of node "n" with the state.
func checkReplica(t fataler, core Core, r *replica) {
	t.Helper()
	directories := map[string]*stack.Directory{}
	for _, topic := range core.Topics("n") {
		directories[topic] = core.Directory(topic, nil)
	}
	checkEqual(t, core.Assignments("n"), r.assignments)
	checkEqual(t, core.View(), r.view)
	checkEqual(t, directories, r.directories)
}

func checkEqual(t fataler, want, got any) {
	t.Helper()
	if reflect.DeepEqual(want, got) { // much faster than Diff
		return
	}
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Fatal(diff)
	}
}
