package follow

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/stack"
)

// start runs read in the background. expect checks what it delivers next,
// including missing nodes and its result.
func start(t *testing.T, d Daemon, read func(c *Cluster, out chan<- string) error) (expect func(...string)) {
	out, done := make(chan string, 100), make(chan struct{})
	go func() {
		defer close(done)
		c := New(d, func(m api.Missing) { out <- m.Hostname + " is " + m.Reason })
		out <- fmt.Sprint("end: ", read(c, out))
	}()
	t.Cleanup(func() { <-done })
	return func(wanted ...string) {
		t.Helper()
		for _, want := range wanted {
			select {
			case got := <-out:
				if got != want {
					t.Fatalf("got %q, want %q", got, want)
				}
			case <-time.After(30 * time.Second):
				t.Fatalf("got nothing, want %q", want)
			}
		}
	}
}

func startLogs(t *testing.T, d Daemon, opt LogOptions) func(...string) {
	return start(t, d, func(c *Cluster, out chan<- string) error {
		return c.Logs(t.Context(), opt, func(l Line) error {
			out <- strings.TrimSpace(string(l.Text))
			return nil
		})
	})
}

func startEvents(ctx context.Context, t *testing.T, d Daemon, until time.Time) func(...string) {
	return startEventsWith(ctx, t, d, EventOptions{Since: time.Unix(1, 0), Until: until})
}

func startEventsWith(ctx context.Context, t *testing.T, d Daemon, opt EventOptions) func(...string) {
	return start(t, d, func(c *Cluster, out chan<- string) error {
		return c.Events(ctx, opt, func(e api.EventMessage) error {
			out <- e.ID + "@" + e.Actor.Attributes["node"]
			return nil
		})
	})
}

func cutOff(n *fakeNode)    { n.unreachable = true }
func reconnect(n *fakeNode) { n.unreachable = false }
func exit(n *fakeNode)      { n.exited = true }

func TestHistoryIsMergedByTimeWithoutAMissingNode(t *testing.T) {
	d := newFakeDaemon()
	d.write("b1", "a2", "c3", "a4", "b5")
	d.edit("c", cutOff)
	startLogs(t, d, LogOptions{})("c is down", "b1", "a2", "a4", "b5", "end: <nil>")
	startEvents(t.Context(), t, d, time.Now())("c is down", "b1@b", "a2@a", "a4@a", "b5@b", "end: <nil>")
}

func TestLogsResumeWithoutGapOrRepetition(t *testing.T) {
	t.Parallel()
	d := newFakeDaemon()
	d.write("b1", "a2")
	expect := startLogs(t, d, LogOptions{Follow: true, UntilStopped: true})
	expect("b1", "a2")
	d.write("c1") // a new container; the list that finds it is the last before the outages
	expect("c1")
	for _, line := range []string{"b3", "b4"} { // each outage is reported
		d.edit("b", cutOff)
		expect("b is down")
		d.write(line)
		d.edit("b", reconnect)
		expect(line)
	}
	d.edit("c", exit)
	d.edit("c", func(n *fakeNode) { n.exited = false })
	d.write("c6")
	expect("c6")
	for _, node := range []string{"a", "b", "c"} {
		d.edit(node, exit)
	}
	expect("end: <nil>")
}

func TestEachOutageThatAListSeesIsReportedOnce(t *testing.T) {
	d, reports := newFakeDaemon(), 0
	c := New(d, func(api.Missing) { reports++ })
	for _, change := range []func(*fakeNode){cutOff, cutOff, reconnect, cutOff} {
		d.edit("b", change)
		if _, err := c.Containers(t.Context(), Selector{}); err != nil {
			t.Fatal(err)
		}
	}
	if reports != 2 {
		t.Errorf("%d reports of two outages", reports)
	}
}

func TestCursorsOfRemovedContainersAreFreed(t *testing.T) {
	d := newFakeDaemon()
	d.edit("a", exit)
	d.edit("b", cutOff)
	f := &follower{cluster: New(d, nil), cursors: map[string]*cursor{}}
	for id, node := range map[string]string{"a": "a", "b": "b", "removed": "a"} {
		f.cursors[id] = &cursor{container: Container{Node: api.NodeRef{ID: node}}}
	}
	err := f.update(t.Context(), api.StackStatus{Tasks: []stack.Task{{ID: "new"}}})
	if err != nil || len(f.cursors) != 2 || f.cursors["removed"] != nil {
		t.Errorf("cursors %v: %v", f.cursors, err)
	}
}

func TestEventsFollowTheMembership(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	d := newFakeDaemon()
	d.write("a1")
	expect := startEvents(ctx, t, d, time.Time{})
	expect("a1@")
	d.write("b2", "c3")
	d.edit("c", func(n *fakeNode) { n.removed = true })
	expect("b2@b")
	d.edit("b", cutOff)
	expect("b is down")
	d.write("b4", "a5")
	expect("a5@a")
	d.edit("b", reconnect)
	expect("b4@b")
	cancel()
	expect("end: context canceled")
}

func TestLosingTheOwnNodeIsAnError(t *testing.T) {
	d := newFakeDaemon()
	d.write("a1", "b2")
	expect := startEvents(t.Context(), t, d, time.Time{})
	expect("a1@a", "b2@b")
	d.edit("a", cutOff)
	expect("end: node a: down")
}

func TestLongLinesArriveInBoundedPieces(t *testing.T) {
	const stamp = "2026-01-02T15:04:05.000000000Z "
	long := strings.Repeat("x", 10*MaxLine)
	var lines []string
	var last Line
	s := &splitter{order: &lineOrder{}, emit: func(l Line) error {
		if !l.Continued {
			lines = append(lines, "")
		}
		if l.Time.IsZero() || (string(l.Stamp) == stamp) == l.Continued {
			t.Errorf("time %v, stamp %q, continued %v", l.Time, l.Stamp, l.Continued)
		}
		lines[len(lines)-1] += string(l.Text)
		last = l
		return nil
	}}
	want := []string{long + "end\n", "short\n", long + "rest"}
	for chunk := range slices.Chunk([]byte(stamp+strings.Join(want, stamp)), 16<<10) {
		if _, err := s.Write(chunk); err != nil || len(s.buf) > MaxLine {
			t.Fatalf("%d bytes are buffered: %v", len(s.buf), err)
		}
	}
	if err := s.flush(); err != nil || !last.Final || !slices.Equal(lines, want) {
		t.Errorf("final %v, lines %.20q: %v", last.Final, lines, err)
	}
}

func TestLogsFollowANodeWhoseClockIsBehind(t *testing.T) {
	d := newFakeDaemon()
	writeLate := func(text string) {
		d.edit("b", func(n *fakeNode) { n.records = append(n.records, record{time.Now().Add(-time.Hour), text}) })
	}
	writeLate("b1")
	d.write("a2")
	expect := startLogs(t, d, LogOptions{Follow: true})
	expect("b1", "a2")
	writeLate("b3")
	expect("b3")
}
