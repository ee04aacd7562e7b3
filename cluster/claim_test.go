package cluster

import (
	"net/netip"
	"testing"
	"time"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/stack"
)

func TestJudgeAClaim(t *testing.T) {
	on := func(id string, generation uint64) stack.Machine { return stack.Machine{ID: id, Generation: generation} }
	granted, wait := Verdict{Granted: true}, Verdict{}
	for _, c := range []struct {
		what          string
		owner         stack.Machine
		force, fenced bool
		want          Verdict
	}{
		{"a moved disk", on("a", 3), false, true, granted},
		{"its last start was not reported", on("a", 2), false, true, granted},
		{"the owner may hold a lease", on("a", 3), false, false, wait},
		{"the owner has restarted", on("a", 4), false, true, Verdict{Refused: ReasonOutdated}},
		{"another copy was first", on("c", 3), false, true, Verdict{Refused: dispatch.ReasonReplaced}},
		{"the answer was lost", on("b", 3), false, false, granted},
		{"the answer was lost in an earlier boot", on("e", 3), false, true, granted},
		{"a copy of a disk that was asking", on("e", 4), false, true, Verdict{Refused: ReasonOutdated}},
		{"forced", on("a", 4), true, true, granted},
		{"force does not shorten a lease", on("c", 4), true, false, wait},
		{"an older format, node up", stack.Machine{}, false, false, wait},
		{"an older format, node gone", stack.Machine{}, false, true, granted},
	} {
		claim := Claim{Machine: "b", Disk: on("a", 3), Earlier: []string{"e"}, Force: c.force}
		if got := claim.judge(c.owner, c.fenced); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.what, got, c.want)
		}
	}
}

func TestTheWarningOfACloneEnds(t *testing.T) {
	var c clones
	now, a, b := time.Unix(0, 0), netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	if !c.note("n", a, now) || c.note("n", a, now) || !c.note("n", b, now) {
		t.Error("each clone must be logged once")
	}
	c.forget("n", a)
	if got := c.problems("n", now.Add(cloneExpiry)); len(got) != 1 {
		t.Errorf("after one has left: %q", got)
	}
	if got := c.problems("n", now.Add(2*cloneExpiry)); got != nil {
		t.Errorf("after the other is off: %q", got)
	}
}

func TestAnExcusedNodeIsDownLater(t *testing.T) {
	start := time.Unix(100, 0)
	d, o := failureDetector{termStart: start, lease: 5 * time.Second}, Observation{Excused: start.Add(time.Minute)}
	nodes, observe := []*stack.Node{{ID: "n", Addr: "10.0.0.1:2377"}}, func(string) Observation { return o }
	if down, _, again := d.evaluate(nodes, observe, start.Add(2*d.lease)); len(down) != 0 || !again.Equal(o.Excused) {
		t.Errorf("while excused: %v, again at %v", down, again)
	}
	if down, _, _ := d.evaluate(nodes, observe, o.Excused); len(down) != 1 {
		t.Error("the excuse does not end")
	}
}
