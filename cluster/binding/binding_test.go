package binding

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// world is a cluster in which the volume "db" has the ID "real" and is bound to node "a",
// whose disk is "A".
type world struct {
	*testing.T
	*state.Store
}

func newWorld(t *testing.T) world {
	w := world{t, state.New()}
	w.put(state.Change{Cluster: &state.Cluster{ID: "c", Format: Format}}, state.Change{Volume: &state.Volume{Name: "db", Node: "a"}})
	w.report("a", "A", "real")
	return w
}

func (w world) put(changes ...state.Change) {
	w.Helper()
	if err := w.Apply(w.Snapshot().Index()+1, state.Command{Changes: changes}); err != nil {
		w.Fatal(err)
	}
}

// report lets a live node report "db" with an ID, or no volume for "".
func (w world) report(node, disk, id string, removed ...string) {
	w.Helper()
	d := &stack.Disk{ID: disk, Removed: removed}
	if id != "" {
		d.Volumes = map[string]stack.DiskVolume{"db": {ID: id, Blank: id == "blank"}}
	}
	reports := map[string]*stack.Disk{node: d}
	w.put(state.Change{Node: &stack.Node{ID: node}})
	w.put(Record(w.Snapshot(), reports)...)
	w.put(TakeOver(w.Snapshot())...)
	if again := append(Record(w.Snapshot(), reports), TakeOver(w.Snapshot())...); len(again) > 0 {
		w.Errorf("the same report makes %d more changes", len(again))
	}
}

func (w world) down(node string) {
	w.put(state.Change{Node: &stack.Node{ID: node, Down: true}})
	w.put(TakeOver(w.Snapshot())...)
}

func (w world) remove(node string) {
	w.put(state.Change{Delete: &state.Key{Table: state.TableNode, Name: node}})
	w.put(TakeOver(w.Snapshot())...)
}

func (w world) bound() *state.Volume { return w.Snapshot().Volume("db") }

func TestWhereABindingGoes(t *testing.T) {
	for _, c := range []struct {
		name   string
		events func(world)
		node   string
		advice string // part of the remedy; empty: tasks can run
	}{
		{"rejoined after leaving", func(w world) { w.remove("a"); w.report("b", "A", "real") }, "b", ""},
		{"rejoined while down", func(w world) { w.down("a"); w.report("b", "A", "real") }, "b", ""},
		{"rejoined before it is marked down", func(w world) { w.report("b", "A", "real"); w.down("a") }, "b", ""},
		{"rejoined on new hardware", func(w world) { w.remove("a"); w.report("b", "B", "real") }, "b", ""},
		{"the same node on new hardware, then rejoined", func(w world) { w.report("a", "B", "real"); w.down("a"); w.report("b", "B", "real") }, "b", ""},
		{"a live node keeps it", func(w world) { w.report("b", "A", "real") }, "a", ""},
		{"switched off", func(w world) { w.down("a") }, "a", "start a, or run `dhow volume restore"},
		{"a clone joins while it is off", func(w world) { w.down("a"); w.report("b", "B", "real") }, "a", "adopt db --node b"},
		{"a clone is there while it rejoins", func(w world) { w.report("b", "B", "real"); w.remove("a"); w.report("b", "B", "real") }, "a", "join its machine again"},
		{"an unrelated volume", func(w world) { w.remove("a"); w.report("b", "B", "other") }, "a", "adopt db --node b"},
		{"lost", func(w world) { w.report("a", "A", "") }, "a", "rm --force db"},
		{"lost and created again", func(w world) { w.report("a", "A", "other") }, "a", "adopt db --node a"},
		{"lost and found", func(w world) { w.report("a", "X", ""); w.report("a", "A", "real") }, "a", ""},
		{"removed", func(w world) { w.report("a", "A", "", "real") }, "a", ""},
		{"removed and created again", func(w world) { w.report("a", "A", "other", "real") }, "a", ""},
		{"bound by an older release", func(w world) { w.report("a", "", ""); w.remove("a"); w.report("b", "B", "real") }, "b", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			c.events(w)
			remedy := Remedy(w.Snapshot(), "db", nil)
			if w.bound().Node != c.node || !strings.Contains(remedy, c.advice) || c.advice == "" && remedy != "" {
				t.Errorf("bound to %+v with remedy %q, want %s and %q", w.bound(), remedy, c.node, c.advice)
			}
			if len(w.Snapshot().VolumeCopies("db")) > 0 && strings.Contains(remedy, " rm ") {
				t.Errorf("suggests a removal although a copy exists: %s", remedy)
			}
		})
	}
}

func TestCandidatesOfAnUnboundVolume(t *testing.T) {
	w := newWorld(t)
	w.put(state.Change{Delete: &state.Key{Table: state.TableVolume, Name: "db"}})
	check := func(what string, blocked bool, want ...string) {
		t.Helper()
		got := Candidates(w.Snapshot(), "db", []string{"a"})
		if why := Obstacle(w.Snapshot(), "db", got); !slices.Equal(got, want) || blocked != (why != "") {
			t.Errorf("%s: %v, want %v; obstacle %q", what, got, want, why)
		}
	}
	w.down("a")
	w.report("b", "B", "blank")
	check("data on a node that is down", false, "a")
	w.report("c", "C", "other")
	check("data on two nodes", true, "a", "c")
	w.put(Forget(w.Snapshot(), "db", "a")...)
	check("one is given up", false, "c")
}

func TestASpareCopyStaysSpareWithoutTheBinding(t *testing.T) {
	w := newWorld(t)
	w.report("b", "B", "other")
	w.report("a", "A", "", "real")
	w.put(Forget(w.Snapshot(), "db", "a")...)
	w.report("b", "B", "other")
	var saved bytes.Buffer
	if err := w.Snapshot().Persist(&saved); err != nil {
		t.Fatal(err)
	}
	if err := w.Restore(&saved); err != nil {
		t.Fatal(err)
	}
	if got := List(w.Snapshot(), ""); !slices.Equal(got, []stack.VolumeCopy{{Name: "db", Node: "b", Spare: true}}) {
		t.Errorf("%+v", got)
	}
}

func TestARestoreOutdatesOnlyTheCopyThatItReplaced(t *testing.T) {
	w := newWorld(t)
	w.remove("a")
	w.report("b", "B", "restored")
	w.put(state.Change{Volume: Replace(w.Snapshot(), *w.bound(), "b")})
	w.report("c", "C", "other")
	w.down("b")
	w.report("a2", "A", "real")
	if got := Outdated(w.Snapshot(), w.bound()); len(got) != 1 || got[0].Node != "a2" || w.bound().Node != "b" {
		t.Errorf("outdated: %+v; bound to %+v", got, w.bound())
	}
}

func TestASnapshotDoesNotSetBindingsBack(t *testing.T) {
	archive, current := newWorld(t), newWorld(t)
	current.report("b", "B", "other")
	current.put(state.Change{Volume: To(current.Snapshot(), *current.bound(), "b")})
	archive.put(Restore(archive.Snapshot(), current.Snapshot(), map[string]string{"a": "a"})...)
	if v := archive.bound(); v.Node != "b" || archive.Snapshot().VolumeCopy("db", "b") == nil {
		t.Errorf("bound to %+v", v)
	}
}

// One report in a cluster of 10,000 nodes with three volumes each, one node being down.
func BenchmarkReport(b *testing.B) {
	var changes []state.Change
	for i := range 10_000 {
		node := strconv.Itoa(i)
		changes = append(changes, state.Change{Node: &stack.Node{ID: node, Down: i == 0}},
			state.Change{Volume: &state.Volume{Name: "db" + node, Node: node, ID: "db" + node, Disk: node}})
		for _, name := range []string{"logs", "cache", "db" + node} {
			changes = append(changes, state.Change{VolumeCopy: &state.VolumeCopy{Name: name, Node: node, ID: name, Disk: node}})
		}
	}
	s := state.New()
	if err := s.Apply(1, state.Command{Changes: changes}); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		Record(s.Snapshot(), map[string]*stack.Disk{"1": {ID: "1"}})
		TakeOver(s.Snapshot())
	}
}
