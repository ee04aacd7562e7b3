package startorder

import (
	"context"
	"errors"
	"log/slog"
	"testing"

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
		for key, since := range g.unknownSince {
			g.unknownSince[key] = since.Add(-Patience)
		}
		if later := g.WaitsFor(t.Context(), "shop", "web"); first != c.first || later != c.later {
			t.Errorf("%s: waits for %q, later for %q; want %q and %q", name, first, later, c.first, c.later)
		}
	}
}
