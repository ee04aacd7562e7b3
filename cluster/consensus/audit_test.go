package consensus

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func (v *voters) until(what string, done func() bool) {
	v.t.Helper()
	for ctx := v.within(60 * time.Second); !done(); {
		v.poll(ctx, what)
	}
}

// copyDisk restarts a node to copy its directory. The result crashes it and puts the copy back.
func (v *voters) copyDisk(id string) (revert func()) {
	v.t.Helper()
	dir, saved := filepath.Join(v.dir, id), filepath.Join(v.t.TempDir(), id)
	v.crash(id)
	if err := os.CopyFS(saved, os.DirFS(dir)); err != nil {
		v.t.Fatal(err)
	}
	v.start(id, true)
	return func() {
		v.crash(id)
		if err := os.RemoveAll(dir); err != nil {
			v.t.Fatal(err)
		}
		if err := os.Rename(saved, dir); err != nil {
			v.t.Fatal(err)
		}
	}
}

// remembers waits until a witness knows of a new generation of a node.
func (v *voters) remembers(witness, id string) {
	v.t.Helper()
	a := v.node(id).audit
	v.until("a new generation", a.raise)
	v.until("a report", func() bool {
		_, err := a.call(witness, a.report(routine))
		return err == nil
	})
}

// staysLeaderless watches several election timeouts pass.
func (v *voters) staysLeaderless() {
	v.t.Helper()
	start := time.Now()
	v.until("elections to fail", func() bool {
		if slices.ContainsFunc(v.all(), func(n *voter) bool { return n.Leading() }) {
			v.t.Fatal("a leader was elected with an old copy")
		}
		return time.Since(start) > 4*election
	})
}

func (v *voters) allHave(key, want string) {
	v.t.Helper()
	v.equal()
	if got := get(v.leader().store, key); got != want {
		v.t.Fatalf("%s is %q, want %q", key, got, want)
	}
}

func TestRevertedManagerAbstains(t *testing.T) {
	t.Parallel()
	v := mustVoters(t, 3, nil)
	revert := v.copyDisk("b")
	v.remembers("c", "b")
	v.crash("c")
	v.write(put("late", "kept"))
	v.crash("a")
	revert()
	for range 3 { // restarts must not make the copy look new
		v.start("b", true)
		v.crash("b")
	}
	for _, n := range []*voter{v.start("b", true), v.start("c", true)} {
		v.until("the obstacle to be named", func() bool {
			o := n.Obstacles()
			return slices.Equal(o.Reverted, []string{"b"}) && slices.Equal(o.Silent, []string{"a"})
		})
	}
	v.staysLeaderless()
	v.start("a", true)
	v.allHave("late", "kept")
	v.until("b to vote again", func() bool { return !v.node("b").audit.reverted() })
	v.crash("a")
	v.allHave("late", "kept")
}

func TestOneOfTwoManagersLosesItsPast(t *testing.T) {
	t.Parallel()
	v := mustVoters(t, 2, nil)
	revert := v.copyDisk("b")
	wipe := func() {
		v.crash("b")
		must(t, os.RemoveAll(filepath.Join(v.dir, "b")))
	}
	for _, lose := range []func(){revert, wipe} {
		v.write(put("late", "kept"))
		v.remembers("a", "b")
		v.crash("a")
		lose()
		v.start("a", true)
		v.start("b", true)
		v.allHave("late", "kept")
	}
}

// The others remember the generation of a disk that a demotion has emptied.
func TestManagerThatIsPromotedAgainVotes(t *testing.T) {
	t.Parallel()
	v := mustVoters(t, 3, nil)
	v.write(put("k", "kept"))
	v.remembers("a", "c")
	v.remembers("b", "c")
	v.crash("c")
	v.steady(func(lead *voter) error { return lead.Remove(v.within(20*time.Second), "c", true) })
	must(t, os.RemoveAll(filepath.Join(v.dir, "c")))
	v.ids = v.others("c")
	v.join("c")
	v.acquainted()
	v.remembers("b", "c")
	v.close()
	v.start("b", true)
	v.start("c", true)
	v.allHave("k", "kept")
}

func TestWitnessHoldsElectionsUntilAllManagersAnswer(t *testing.T) {
	t.Parallel()
	var seen atomic.Uint64
	v := mustVoters(t, 3, func(c *Config) { c.Witness = func(context.Context) uint64 { return seen.Load() } })
	v.write(put("k", "old"))
	v.close()
	seen.Store(1000) // as if all managers were reverted together
	v.start("a", true)
	b := v.start("b", true)
	v.until("the obstacle to be named", func() bool { return b.Obstacles().Behind })
	v.staysLeaderless()
	v.start("c", true)
	v.allHave("k", "old")
}

func TestRevertedManagerCanBeForced(t *testing.T) {
	t.Parallel()
	v := mustVoters(t, 2, nil)
	v.write(put("k", "old"))
	b := v.node("b")
	v.close()
	must(t, b.files.generations.forfeit())
	must(t, Recover(Config{Dir: b.cfg.Dir, ID: "b"}))
	v.start("b", true)
	v.allHave("k", "old")
}

func TestSoleVoterLooksOldUntilItIsForced(t *testing.T) {
	t.Parallel()
	v := mustVoters(t, 1, nil)
	revert := v.copyDisk("a")
	b := v.join("b")
	v.remembers("b", "a")
	if v.node("a").SoleGeneration() != nil {
		t.Error("one of two voters says that it is alone")
	}
	v.crash("b")
	revert()
	a, known := v.start("a", true), b.Generations()["a"]
	if got := *a.SoleGeneration(); got >= known {
		t.Errorf("the copy has generation %d, b knows %d", got, known)
	}
	v.crash("a")
	must(t, Recover(Config{Dir: a.cfg.Dir, ID: "a"}))
	if got := *v.start("a", true).SoleGeneration(); got < known {
		t.Errorf("the forced copy has generation %d, b knows %d", got, known)
	}
}

func TestDivergedManagerStartsOver(t *testing.T) {
	t.Parallel()
	v := mustVoters(t, 3, nil)
	v.crash("c") // before the copy, so that nobody can know
	revert := v.copyDisk("b")
	v.write(put("late", "lost"))
	v.equal()
	a := v.node("a")
	v.crash("a")
	revert()
	v.start("b", true)
	v.start("c", true)
	for v.write(put("k", "new")).Indexes().Term <= a.Indexes().Term { // or a's log might win
		_ = v.leader().Transfer(v.within(10 * time.Second))
	}
	v.equal()
	a = v.start("a", true)
	v.until("a to notice", a.hasDiverged)
	if get(a.store, "late") != "lost" || get(a.store, "k") != "" {
		t.Error("the state was changed before it could be saved")
	}
	must(t, a.Discard())
	v.crash("a")
	if err := Recover(Config{Dir: a.cfg.Dir, ID: "a"}); err == nil {
		t.Fatal("an empty log was made a cluster")
	}
	v.start("a", true)
	v.allHave("late", "")
}

// A snapshot of a virtual machine with its memory brings back a leader in its old term.
func TestLeaderThatForgotEntriesStepsDown(t *testing.T) {
	t.Parallel()
	v := mustVoters(t, 2, nil)
	data, err := put("late", "kept").Encode()
	must(t, err)
	v.steady(func(lead *voter) error {
		id, last := v.others(lead.cfg.ID)[0], lastPosition(lead.raft)
		forgotten := raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(lead.cfg.ID), Addr: []byte(lead.cfg.ID)},
			Term:      last.Term, PrevLogEntry: last.Index, PrevLogTerm: last.Term,
			Entries: []*raft.Log{{Index: last.Index + 1, Term: last.Term, Data: data}},
		}
		var resp raft.AppendEntriesResponse
		if err := lead.net.NetworkTransport.AppendEntries(raft.ServerID(id), raft.ServerAddress(id), &forgotten, &resp); err != nil || !resp.Success {
			return errors.Join(err, errors.New("the entry was refused"))
		}
		v.until("an election", func() bool {
			lead.net.setCompared(raft.ServerID(id), 0) // as after a broken connection
			if v.node(id).hasDiverged() {
				t.Fatal("the intact manager gives up its log")
			}
			return lead.Indexes().Term > last.Term
		})
		return nil
	})
	v.allHave("late", "kept")
}

func TestSampleContradicts(t *testing.T) {
	at := func(index, term uint64, sum uint32) fingerprint { return fingerprint{index, term, sum} }
	same := at(5, 2, 1)
	for name, c := range map[string]struct {
		follower, leader sample
		want             bool
	}{
		"empty":                      {},
		"behind":                     {sample{same, same}, sample{same, same}, false},
		"uncommitted tail":           {sample{same, at(7, 2, 1)}, sample{same, at(7, 3, 2)}, false},
		"long uncommitted tail":      {sample{same, at(12, 2, 1)}, sample{same, at(12, 0, 0)}, false},
		"compacted on the leader":    {sample{same, same}, sample{at(5, 0, 0), at(5, 0, 0)}, false},
		"compacted on the follower":  {sample{at(5, 0, 0), at(5, 0, 0)}, sample{same, same}, false},
		"applied beyond the leader":  {sample{Applied: at(11, 0, 0)}, sample{Applied: at(11, 0, 0)}, true},
		"applied in another term":    {sample{Applied: same}, sample{Applied: at(5, 3, 1)}, true},
		"applied in a reused term":   {sample{Applied: same}, sample{Applied: at(5, 2, 9)}, true},
		"tail in a reused term":      {sample{same, at(7, 3, 1)}, sample{same, at(7, 3, 2)}, true},
		"long tail in a reused term": {sample{same, at(12, 3, 1)}, sample{same, at(12, 0, 0)}, true},
	} {
		if got := c.follower.contradicts(c.leader, position{Term: 3, Index: 10}); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestGenerationIsToldOnlyWhenDurable(t *testing.T) {
	dir, log := t.TempDir(), Config{}.withDefaults().Log
	g, err := openGenerations(dir, "a", log)
	must(t, err)
	must(t, g.raise())
	must(t, os.Mkdir(g.path+".tmp", 0o700))
	if err := g.raise(); err == nil {
		t.Fatal("the write was meant to fail")
	}
	restarted, err := openGenerations(dir, "a", log)
	must(t, err)
	if restarted.merge(g.seen()) {
		t.Error("an interrupted write looks like an old copy")
	}
}

func TestOlderReleaseIsAskedOnce(t *testing.T) {
	calls := 0
	err := redial(func() error {
		calls++
		return errNoReports
	})
	if calls != 1 || !errors.Is(err, errNoReports) {
		t.Errorf("%d calls: %v", calls, err)
	}
}
