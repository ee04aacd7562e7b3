package dispatch

import (
	"bytes"
	"context"
	"fmt"
	"math"
	goruntime "runtime"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// A message within the size limit must not grow a hundredfold in memory before it is refused.
func TestAReportOfNothingsCostsLittle(t *testing.T) {
	data := append([]byte(`{"report":{"seq":1,"reports":[{}`), bytes.Repeat([]byte(",{}"), (maxMessage-100)/3)...)
	data = append(data, "]}}"...)
	var before, after goruntime.MemStats
	goruntime.ReadMemStats(&before)
	var m fromClient
	err := codec{}.Unmarshal(data, &m)
	goruntime.ReadMemStats(&after)
	if err == nil && m.check(false) == nil {
		t.Errorf("%d statuses are taken", len(m.Report.Reports))
	}
	if grown := after.TotalAlloc - before.TotalAlloc; grown > 64<<20 {
		t.Errorf("it took %d MiB to refuse %d MiB", grown>>20, len(data)>>20)
	}
}

// If a report lists a task several times, only the last status is stored.
func TestOneTaskIsReportedOnce(t *testing.T) {
	r := report{Seq: 1}
	for i := range 4000 {
		r.Reports = append(r.Reports, stack.TaskReport{Task: fmt.Sprint("t", i%2), Status: stack.TaskStatus{Message: fmt.Sprint(i)}})
	}
	list, bad := r.usable()
	if bad != nil || len(list) != 2 || list[0].Status.Message != "3998" || list[1].Status.Message != "3999" {
		t.Errorf("%d statuses, %+v, %v", len(list), list[:min(len(list), 2)], bad)
	}
}

// A status is invalid if it cannot be stored, or if storing would alter it.
func TestStatusesThatCannotBe(t *testing.T) {
	for what, s := range map[string]stack.TaskStatus{
		"a year of five digits": {Time: time.Date(9999, 12, 31, 23, 0, 0, 0, time.FixedZone("", -23*3600))},
		"a year before zero":    {Time: time.Date(0, 1, 1, 0, 0, 0, 0, time.FixedZone("", 23*3600))},
		"a counter at its end":  {Restarts: math.MaxUint64},
		"negative restarts":     {RestartCount: -1},
		"endless restarts":      {RestartCount: math.MaxInt64},
		"an exit code":          {ExitCode: 1 << 40},
		"a health of its own":   {Health: strings.Repeat("h", 100)},
	} {
		if checkStatus(s) == nil {
			t.Errorf("%s is taken", what)
		}
	}
	for _, s := range []stack.TaskStatus{{}, {Time: time.Now(), State: stack.TaskFailed, ExitCode: 137, RestartCount: 12, Restarts: 3, Health: "unhealthy"}, {ExitCode: -1}} {
		if err := checkStatus(s); err != nil {
			t.Errorf("%+v: %v", s, err)
		}
	}
}

// Heartbeats do not accumulate while leadership cannot be verified.
func TestHeartbeatsDoNotPileUp(t *testing.T) {
	term, s := idleTerm(t, newCore()), &session{}
	for i := range 10_000 {
		term.heartbeat(s, uint64(i))
	}
	if n := len(term.unacked); n != 1 {
		t.Errorf("%d heartbeats of one node are kept", n)
	}
}

// Answers do not accumulate for a node that keeps reporting and never reads.
func TestANodeThatDoesNotReadIsDisconnected(t *testing.T) {
	up, down := make(chan *fromClient), make(chan *fromServer)
	s := newSession(idleTerm(t, newCore()), "n1", pipeEnd(t.Context(), down, up), remoteLimits)
	ended := make(chan error)
	go func() { ended <- s.run(t.Context(), &hello{}) }()
	up <- &fromClient{Report: &report{Seq: 1}}
	<-s.queued // the report is stored and its answer is queued
	up <- &fromClient{Report: &report{Seq: 2}}
	if err := <-ended; err == nil {
		t.Error("a report is accepted while the first one's answer was not sent")
	}
}

func TestANodeThatDoesNotReadCannotHoldUpTheEndOfATerm(t *testing.T) {
	t.Parallel()
	term := idleTerm(t, newCore())
	go newSession(term, "n1", pipeEnd[fromServer, fromClient](t.Context(), nil, nil), remoteLimits).run(t.Context(), &hello{})
	eventually(t, "a session", func() bool { return term.sessions()["n1"].Connected })
	term.end("")
}

// Sessions that never send a hello time out, and their number per node is limited.
func TestASilentCallEnds(t *testing.T) {
	w := newWorld(t, "m1")
	w.hosts["m1"].server.helloTimeout = 300 * time.Millisecond
	w.lead("m1", newCore())
	refused, ended := 0, make(chan error, 3*maxStreams)
	for range 3 * maxStreams {
		x, err := dialGRPC(t.Context(), "m1", w.dial("n1"))
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			_, err := x.receive()
			ended <- err
		}()
	}
	for range 3 * maxStreams {
		select {
		case err := <-ended:
			if err == nil {
				t.Error("an answer to nothing")
			} else if strings.Contains(err.Error(), "too many calls") {
				refused++
			}
		case <-time.After(testTimeout):
			t.Fatal("a call that says nothing does not end")
		}
	}
	if refused != 2*maxStreams {
		t.Errorf("%d of %d calls at a time are refused", refused, 3*maxStreams)
	}
	w.raw(t.Context(), "n1", "m1", &hello{Protocol: protocol}) // a new session is accepted again
}

// Descriptions are rate-limited, because each may cost a command. Refused ones are not retried.
func TestDescriptionsAreStoredNowAndThen(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "m1")
	core := newCore()
	calls := make(chan string, 10_000)
	core.hello = func(_ context.Context, _ string, d Description) error {
		calls <- d.Node.Hostname
		return fmt.Errorf("host name: %w", ErrRefused)
	}
	w.lead("m1", core)
	r := w.raw(t.Context(), "n1", "m1", &hello{Protocol: protocol})
	for i := range 1000 {
		r.say(&fromClient{Describe: &Description{Node: stack.Node{Hostname: fmt.Sprint("h", i)}}})
	}
	last := ""
	eventually(t, "the last description is stored", func() bool {
		select {
		case last = <-calls:
		default:
		}
		return last == "h999"
	})
	if n := len(calls); n > 3 {
		t.Errorf("%d more", n)
	}
	time.Sleep(remoteLimits.description + descriptionRetry) // only waiting can show that no retry comes
	if n := len(calls); n > 0 {
		t.Errorf("what was refused is tried again %d times", n)
	}
}
