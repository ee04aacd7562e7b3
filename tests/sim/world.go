package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster/address"
	"github.com/dhow-project/dhow/cluster/loop"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// World is a cluster of one leader, its state, and agents. Time advances only between steps.
type World struct {
	Store     *state.Store
	Loop      *loop.Loop
	Allocator *address.Allocator // used by Loop
	Now       time.Time
	Agents    map[string]*Agent

	// Refuse, if set, fails a proposal of the loop before or after it is applied.
	Refuse func() (before, after error)
	// Seen, if set, is called with each command of the loop before it is applied.
	Seen func([]state.Change)
	// Follower, if set, applies all commands too, like another manager.
	Follower *state.Store

	rng        *rand.Rand
	index      uint64
	ids        int
	wake       time.Time // the loop's next deadline; zero if it waits for a command
	unseen     int       // reports that the loop has not followed
	dispatched uint64    // index of the last change that agents have received
	events     eventQueue

	Times Times
}

// Times is the real time spent, by activity.
type Times struct {
	Decide  time.Duration // rounds, excluding Store
	Store   time.Duration // commands of the loop: encode, decode, apply
	Reports time.Duration // commands of agents and users
	Rounds  int
}

// Start is the beginning of virtual time.
var Start = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// NewWorld returns a world without nodes.
func NewWorld(seed uint64) *World {
	w := &World{
		Store: state.New(), Now: Start, Agents: map[string]*Agent{},
		rng: rand.New(rand.NewPCG(seed, 1)), events: newEventQueue(),
	}
	w.Elect()
	return w
}

// Elect gives the cluster a leader that knows nothing but the state.
func (w *World) Elect() {
	w.Allocator = address.New()
	w.Loop = loop.New(loop.Config{Store: w.Store, Propose: w.decided, NewID: w.newID, LeaseEnded: w.leaseEnded, Allocator: w.Allocator})
	w.wake = w.Now
}

// newID returns IDs that are scattered like real ones, but the same in each run.
func (w *World) newID() string {
	w.ids++
	return fmt.Sprintf("%016x%09d", uint64(w.ids)*0x9E3779B97F4A7C15, w.ids)
}

func (w *World) leaseEnded(node string) bool {
	a := w.Agents[node]
	return a == nil || a.leaseEnd.Before(w.Now)
}

// Propose stores a command of a user or an agent. Like the real store, it wakes the
// loop, which might otherwise sleep for a long time.
func (w *World) Propose(changes ...state.Change) error {
	began := time.Now()
	defer func() { w.Times.Reports += time.Since(began) }()
	if w.wake.IsZero() || w.wake.After(w.Now) {
		w.wake = w.Now
	}
	return w.apply(changes)
}

func (w *World) decided(_ context.Context, changes []state.Change) (uint64, error) {
	began := time.Now()
	defer func() { w.Times.Store += time.Since(began) }()
	var before, after error
	if w.Refuse != nil {
		before, after = w.Refuse()
	}
	if before != nil {
		return 0, before
	}
	if w.Seen != nil {
		w.Seen(changes)
	}
	return w.index, errors.Join(w.apply(changes), after)
}

func (w *World) apply(changes []state.Change) error {
	data, err := state.Command{Time: w.Now.UnixNano(), Changes: changes}.Encode()
	if err != nil {
		return err
	}
	w.index++
	for _, s := range []*state.Store{w.Store, w.Follower} {
		if s == nil {
			continue
		}
		c, err := state.Decode(data)
		if err == nil {
			err = s.Apply(w.index, c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// AddNode makes a node and its agent.
func (w *World) AddNode(n stack.Node) error {
	w.Agents[n.ID] = &Agent{node: n.ID, leaseEnd: w.Now, containers: map[string]*container{}}
	return w.Propose(state.Change{Node: &n})
}

// Decide runs the loop until nothing is left to decide at this moment.
func (w *World) Decide() error {
	for {
		at := w.index
		began, stored := time.Now(), w.Times.Store
		next, err := w.Loop.Round(context.Background(), w.Now)
		w.Times.Decide += time.Since(began) - (w.Times.Store - stored)
		w.Times.Rounds++
		if err != nil {
			w.wake = w.Now.Add(50 * time.Millisecond)
			return err
		}
		w.wake = next
		if w.index == at && (next.IsZero() || next.After(w.Now)) {
			return nil
		}
	}
}

// Step dispatches the decisions to the agents, advances to the next event and runs it.
// It returns false if no event is due before until.
func (w *World) Step(until time.Time) (bool, error) {
	w.dispatch()
	next := w.events.first()
	if !w.wake.IsZero() && (next.IsZero() || w.wake.Before(next)) {
		next = w.wake
	}
	if next.IsZero() || next.After(until) {
		w.Now = until
		return false, nil
	}
	if next.After(w.Now) {
		w.Now = next
	}
	if err := w.runEvents(); err != nil {
		return false, err
	}
	return true, w.Decide()
}

// Run steps until the cluster is idle, for at most d of virtual time.
func (w *World) Run(d time.Duration) error {
	until := w.Now.Add(d)
	if err := w.Decide(); err != nil {
		return err
	}
	for {
		more, err := w.Step(until)
		if err != nil || !more {
			return err
		}
	}
}

// reportBatch is how many reports share a command, as when many agents report at once.
const reportBatch = 1000

// decideAfter limits how many simultaneous reports the loop may lag behind, because the
// real loop runs concurrently with them.
const decideAfter = 10_000

// runEvents runs the agents' due events and stores their reports.
func (w *World) runEvents() error {
	var changes []state.Change
	for _, e := range w.events.take(w.Now) {
		a := w.Agents[e.node]
		if a == nil || !a.act(e) {
			continue
		}
		c := a.containers[e.task]
		c.unreported = a.cut
		if a.cut {
			continue
		}
		changes = append(changes, state.Change{Status: &state.Status{Task: e.task, Status: c.status(w.Now)}})
		if c.state == stack.TaskRemoved {
			delete(a.containers, e.task)
		}
		if len(changes) == reportBatch {
			if err := w.Propose(changes...); err != nil {
				return err
			}
			changes = nil
			w.unseen += reportBatch
			if w.unseen < decideAfter {
				continue
			}
			w.unseen = 0
			if err := w.Decide(); err != nil {
				return err
			}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return w.Propose(changes...)
}

// dispatch sends the changed tasks to the agents.
func (w *World) dispatch() {
	touched, now, known := w.Store.Since(w.dispatched)
	snap := w.Store.Snapshot()
	w.dispatched = now
	if !known {
		for _, id := range slices.Sorted(maps.Keys(w.Agents)) {
			w.resync(id)
		}
		return
	}
	for i := range touched {
		t := &touched[i]
		if a := w.Agents[t.Node]; t.Table == state.TableTask && a != nil && !a.cut && !a.dead {
			a.assign(w, t.Key, snap.Task(t.Key))
		}
	}
}

// resync sends a node all its tasks, as in a new session.
func (w *World) resync(node string) {
	a := w.Agents[node]
	if a.cut || a.dead {
		return
	}
	wanted := map[string]bool{}
	for _, t := range w.Store.Snapshot().NodeTasks(node) {
		wanted[t.ID] = true
		a.assign(w, t.ID, t)
	}
	for _, id := range slices.Sorted(maps.Keys(a.containers)) {
		if !wanted[id] {
			a.assign(w, id, nil)
		}
	}
}
