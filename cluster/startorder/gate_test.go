package startorder

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

func TestGateWithoutTheLeader(t *testing.T) {
	const blind = "db to be healthy: no leader can be reached (for at most 2 minutes)"
	for name, c := range map[string]struct {
		err              error
		db, first, later string // db is "" if it runs elsewhere
	}{
		"db is healthy here":         {runtime.ErrUnavailable, "healthy", "", ""},
		"db starts here":             {runtime.ErrUnavailable, "starting", "db to be healthy", "db to be healthy"},
		"db is elsewhere":            {runtime.ErrUnavailable, "", blind, ""},
		"old leader, db starts here": {errors.ErrUnsupported, "starting", "db to be healthy", "db to be healthy"},
		"old leader, db elsewhere":   {errors.ErrUnsupported, "", "", ""},
	} {
		var assigned []stack.Assignment
		live := Statuses{}
		assign := func(name, status string, deps ...stack.Dependency) {
			cached := stack.Task{ID: name, Service: name, Node: "n", Desired: stack.DesiredRun, Status: statuses["healthy"]}
			assigned = append(assigned, stack.Assignment{Task: cached, Service: &stack.Service{DependsOn: deps}})
			live[name] = statuses[status]
		}
		assign("web", "held", stack.Dependency{Service: "db", Condition: stack.Healthy})
		if c.db != "" {
			assign("db", c.db)
		}
		g := NewGate(GateConfig{
			Ask:         func(context.Context, string, string) (Verdict, error) { return Verdict{}, c.err },
			Assignments: func() []stack.Assignment { return assigned },
			Statuses:    func(context.Context, string) (Statuses, error) { return live, nil },
			Log:         slog.New(slog.DiscardHandler),
		})
		first := g.WaitsFor(t.Context(), "shop", "web")
		w := g.waitOf("shop", "web")
		w.asked = w.asked.Add(-Patience)
		if later := g.WaitsFor(t.Context(), "shop", "web"); first != c.first || later != c.later {
			t.Errorf("%s: waits for %q, later for %q; want %q and %q", name, first, later, c.first, c.later)
		}
	}
}

// gateAsking returns a gate whose leader always answers.
func gateAsking(leader func() Verdict) *Gate {
	return NewGate(GateConfig{
		Ask: func(context.Context, string, string) (Verdict, error) { return leader(), nil },
		Log: slog.New(slog.DiscardHandler),
	})
}

func TestReplicasShareFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked, v := 0, Verdict{WaitsFor: "db to be healthy"}
		g := gateAsking(func() Verdict { asked++; return v })
		for range 1000 {
			for range 20 {
				if g.WaitsFor(t.Context(), "shop", "web") == "" {
					t.Fatal("web may start")
				}
			}
			time.Sleep(time.Second)
		}
		v = Verdict{}
		time.Sleep(maxReuse)
		if got := g.WaitsFor(t.Context(), "shop", "web"); got != "" || asked > 250 {
			t.Errorf("waits for %q after %d requests", got, asked)
		}
	})
}

func TestACrashLoopDoesNotRenewPatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		g := gateAsking(func() Verdict {
			return Verdict{WaitsFor: "api to start", Limited: time.Since(start)%time.Minute > 10*time.Second}
		})
		for g.WaitsFor(t.Context(), "shop", "proxy") != "" && time.Since(start) < time.Hour {
			time.Sleep(time.Second)
		}
		if took := time.Since(start); took < Patience || took > 2*Patience {
			t.Errorf("waited for %s", took)
		}
	})
}
