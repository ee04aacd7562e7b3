package node

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/stack"
)

// bootOn loads the record in dir as a member's daemon does on the given hardware.
func bootOn(t *testing.T, dir, uuid string, macs ...string) *machine {
	t.Helper()
	m := newMachine(filepath.Join(dir, "machine.json"), Hardware{uuid, macs}, slog.New(slog.DiscardHandler))
	if err := m.load("n", true); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestWhichHardwareNeedsConfirmation(t *testing.T) {
	rec := machineRecord{Node: "n", Hardware: Hardware{"u", []string{"a", "b"}}}
	for _, c := range []struct {
		what   string
		hw     Hardware
		member bool
		want   standing
	}{
		{"a reboot", rec.Hardware, true, confirmed},
		{"one card replaced", Hardware{"u", []string{"b", "c"}}, true, confirmed},
		{"cards appear late", Hardware{"u", nil}, true, confirmed},
		{"other cards", Hardware{"", []string{"c"}}, true, unconfirmed},
		{"a clone that kept its MACs", Hardware{"v", []string{"a", "b"}}, true, unconfirmed},
		{"a template", Hardware{"v", []string{"c"}}, false, confirmed},
	} {
		if got := startState(rec, c.hw, "n", c.member).standing; got != c.want {
			t.Errorf("%s: %s, want %s", c.what, got, c.want)
		}
	}
}

func TestOnlyVerdictsSurviveARestart(t *testing.T) {
	dir := t.TempDir()
	bootOn(t, dir, "original")
	for _, step := range []struct {
		what       string
		do         func(*machine)
		want       standing
		generation uint64
	}{
		{"no answer", func(*machine) {}, unconfirmed, 1},
		{"refused", func(m *machine) { m.refuse("no") }, refused, 1},
		{"an unfinished takeover", (*machine).force, refused, 1},
		{"granted", (*machine).confirm, confirmed, 3},
	} {
		step.do(bootOn(t, dir, "copy"))
		if s := bootOn(t, dir, "copy").current(); s.standing != step.want || s.Machine.Generation != step.generation {
			t.Errorf("%s: %+v", step.what, s)
		}
	}
}

func TestAnUnansweredClaimIsRemembered(t *testing.T) {
	dir := t.TempDir()
	bootOn(t, dir, "", "a")
	asking := bootOn(t, dir, "", "b")
	asking.beginClaim()
	for _, mac := range []string{"c", "a"} {
		n := &Node{machine: bootOn(t, dir, "", mac)}
		if req := n.standingRequest(); !req.isClaim() || !slices.Contains(req.Claim.Earlier, asking.hardware.id()) {
			t.Errorf("on %s: %+v", mac, req)
		}
	}
}

func TestATornRecordKeepsTheMachineID(t *testing.T) {
	dir := t.TempDir()
	m := bootOn(t, dir, "u", "a")
	if err := os.Truncate(m.path, 7); err != nil {
		t.Fatal(err)
	}
	if s := bootOn(t, dir, "u", "a").current(); s.standing != confirmed || s.Machine.ID != m.current().Machine.ID {
		t.Errorf("%+v", s)
	}
}

func TestAGenerationThatIsNotStoredIsNotReported(t *testing.T) {
	m := bootOn(t, filepath.Join(t.TempDir(), "missing"), "u")
	if s := m.current(); s.standing != confirmed || s.Machine.Generation != 0 {
		t.Errorf("%+v", s)
	}
}

func TestARunningNodeOutdatesItsCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := bootOn(t, t.TempDir(), "u")
		ms := &membership{n: &Node{machine: m}, client: dispatch.NewClient(dispatch.ClientConfig{})}
		copied := m.current().Machine.Generation
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour+time.Second)
		defer cancel()
		_ = ms.outdateCopies(ctx) // it ends with ctx
		if n := m.current().Machine.Generation - copied; n < 6 || n > 12 {
			t.Errorf("%d generations in an hour", n)
		}
	})
}

func TestACopyAndItsOriginal(t *testing.T) {
	dir := t.TempDir()
	on := func(name string) *membership {
		n := &Node{cfg: Config{Boot: name}, machine: bootOn(t, dir, name)}
		return &membership{n: n, node: "n", cluster: "c", client: dispatch.NewClient(dispatch.ClientConfig{})}
	}
	original, twin := on("original"), on("twin")
	manager := identity.Peer{Node: "m", Cluster: "c", Role: stack.RoleManager}
	if original.authorize(manager, port.ProtoRaft) != nil || twin.authorize(manager, port.ProtoRaft) == nil {
		t.Error("only the original may speak Raft")
	}
	req := twin.n.standingRequest()
	if twin.disprove(req) != "" || twin.disprove(original.n.standingRequest()) != "" {
		t.Error("the copy refuses itself or the original")
	}
	if original.disprove(req) == "" || original.n.machine.current().Machine.Generation <= req.Claim.Disk.Generation {
		t.Error("the original must refuse the copy and outdate its image")
	}
}

func TestAnOlderLeaderGrantsButTheOriginalStillRefuses(t *testing.T) {
	var p poll
	p.add(standingResponse{Member: true}, nil, true)
	if !p.verdict.Granted {
		t.Error("a moved disk would wait for ever")
	}
	p.add(standingResponse{Verdict: &cluster.Verdict{Refused: "no"}}, nil, false)
	p.add(standingResponse{Verdict: &cluster.Verdict{}}, nil, true)
	if p.verdict.Refused == "" {
		t.Error("the refusal is lost")
	}
}
