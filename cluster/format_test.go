package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

func TestFormatIsWhatAllWhoStoreTheStateKnow(t *testing.T) {
	const now = state.Format
	type node struct {
		role   stack.Role
		vote   bool
		format int // 0: it has not called
	}
	for name, c := range map[string]struct {
		nodes []node
		want  int
	}{
		"a machine alone":                 {[]node{{"manager", true, now}}, now},
		"an old manager":                  {[]node{{"manager", true, now}, {"manager", true, 1}}, 1},
		"a manager that is down":          {[]node{{"manager", true, now}, {"manager", true, 0}}, 1},
		"an old worker":                   {[]node{{"manager", true, now}, {"worker", false, 1}}, now},
		"promoted, without a vote yet":    {[]node{{"manager", true, now}, {"manager", false, 1}}, 1},
		"demoted, with a vote still":      {[]node{{"manager", true, now}, {"worker", true, 1}}, 1},
		"one that is newer than this one": {[]node{{"manager", true, now}, {"manager", true, now + 1}}, now},
		"the last old one was upgraded":   {[]node{{"manager", true, now}, {"manager", true, now}}, now},
	} {
		var nodes []*stack.Node
		votes, formats := map[string]bool{"gone": true}, map[string]int{}
		for i, n := range c.nodes {
			id := string(rune('a' + i))
			nodes = append(nodes, &stack.Node{ID: id, Role: n.role})
			votes[id], formats[id] = n.vote, n.format
		}
		if got := commonFormat(nodes, votes, func(id string) int { return formats[id] }); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// A node with an old release may join as a worker but not as a manager. A downgraded
// manager is reported.
func TestAnOldProgramStoresNothingOfANewCluster(t *testing.T) {
	m := openManager(t)
	if f := m.store.Snapshot().Format(); f != state.Format {
		t.Fatalf("a machine alone has format %d", f)
	}
	s, err := m.Swarm(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	old := machine()
	old.Format, old.Version = 0, "13f0ec3"
	refused := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, runtime.ErrConflict) || !strings.Contains(err.Error(), "13f0ec3") || !strings.Contains(err.Error(), "let it be a worker") {
			t.Errorf("%s: %v", what, err)
		}
	}
	a := admission(t, m, old)
	a.Token = s.ManagerToken
	_, err = m.Admit(t.Context(), a)
	refused("join", err)
	p, err := m.Admit(t.Context(), admission(t, m, old))
	if err != nil {
		t.Fatalf("an old worker: %v", err)
	}
	promote := NodeSpec{Role: stack.RoleManager}
	refused("promote", m.UpdateNode(t.Context(), p.Node, 0, promote))

	old.ID, old.Format = p.Node, state.Format
	if err := m.Hello(t.Context(), old); err != nil {
		t.Fatal(err)
	}
	if err := m.UpdateNode(t.Context(), p.Node, 0, promote); err != nil {
		t.Fatalf("after its upgrade: %v", err)
	}
	if n := m.store.Snapshot().Node(p.Node); n.Format != 0 {
		t.Errorf("a record of a node has format %d, which managers of the first format drop", n.Format)
	}
	old.Format = 1
	if err := m.Hello(t.Context(), old); err != nil {
		t.Fatal(err)
	}
	n, err := m.Node(t.Context(), p.Node)
	if err != nil || !strings.Contains(n.Message, "13f0ec3") {
		t.Errorf("who looks at a manager that went back reads %q, %v", n.Message, err)
	}
	if f := m.store.Snapshot().Format(); f != state.Format {
		t.Errorf("what is stored has become older: format %d", f)
	}
}
