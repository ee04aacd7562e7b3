package startorder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// Patience is how long a container waits for a dependency that cannot be observed,
// or that need only start and cannot. It covers machines that boot at different
// speeds. After that, the container is of more use running.
const Patience = 2 * time.Minute

// askTimeout leaves the leader time for its probes.
const askTimeout = 2 * probeTimeout

// GateConfig configures a Gate. All fields are required.
type GateConfig struct {
	// Ask returns the result of Judge on the leader, or errors.ErrUnsupported if the
	// leader runs an older release.
	Ask         func(ctx context.Context, stack, service string) (Verdict, error)
	Assignments func() []stack.Assignment                                 // of this node
	Statuses    func(ctx context.Context, stack string) (Statuses, error) // of this node
	Log         *slog.Logger
}

// Gate tells a node's agent when a service may start. It is safe for concurrent use.
type Gate struct {
	cfg GateConfig

	mu    sync.Mutex
	waits map[[2]string]*wait // by stack and service; guarded by mu
}

// NewGate returns a gate.
func NewGate(cfg GateConfig) *Gate {
	return &Gate{cfg: cfg, waits: map[[2]string]*wait{}}
}

// WaitsFor names what a service still needs, or returns "" if it may start.
func (g *Gate) WaitsFor(ctx context.Context, stackName, name string) string {
	w := g.waitOf(stackName, name)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.fresh(time.Now()) {
		v := g.verdict(ctx, stackName, name)
		if ctx.Err() != nil { // the other replicas must not see the result of an aborted request
			return "its dependencies"
		}
		w.record(v, time.Now())
	}
	switch v := w.verdict; {
	case !v.Limited:
		return v.WaitsFor
	case w.spent < Patience:
		return fmt.Sprintf("%s (for at most %.0f minutes)", v.WaitsFor, Patience.Minutes())
	}
	g.cfg.Log.Warn("a container stops waiting for its dependency and starts", "stack", stackName, "service", name, "dependency", w.verdict.WaitsFor)
	return ""
}

func (g *Gate) waitOf(stackName, name string) *wait {
	g.mu.Lock()
	defer g.mu.Unlock()
	key := [2]string{stackName, name}
	if g.waits[key] == nil {
		g.waits[key] = &wait{}
	}
	return g.waits[key]
}

// verdict asks the leader, and falls back to this node's own containers.
func (g *Gate) verdict(ctx context.Context, stackName, name string) Verdict {
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	v, err := g.cfg.Ask(limited, stackName, name)
	if err == nil {
		return v
	}
	remote := &service{hidden: "no leader can be reached", idle: errors.Is(err, errors.ErrUnsupported)}
	live, err := g.cfg.Statuses(ctx, stackName)
	if err != nil {
		return Verdict{WaitsFor: "its dependencies: " + err.Error(), Limited: true}
	}
	return decide(fromNode(g.cfg.Assignments(), live, remote), name)
}

// fromNode returns the services that have a container on this node. remote stands
// in for their other dependencies.
func fromNode(assignments []stack.Assignment, live Statuses, remote *service) map[string]*service {
	services := map[string]*service{}
	var needed []stack.Dependency
	for _, a := range assignments {
		status, ok := live[a.Task.ID]
		// An exclusive task is only created, or removed, until a leader grants a lease.
		if !ok || a.Service == nil || a.Task.Desired == stack.DesiredRemove || a.Task.Desired == stack.DesiredCreate {
			continue
		}
		s := services[a.Task.Service]
		if s == nil {
			s = &service{dependsOn: a.Service.DependsOn, idle: a.Task.Desired != stack.DesiredRun}
			services[a.Task.Service] = s
			needed = append(needed, s.dependsOn...)
		}
		a.Task.Status = status
		s.tasks = append(s.tasks, task{Task: a.Task})
	}
	for _, dep := range needed {
		if services[dep.Service] == nil {
			services[dep.Service] = remote
		}
	}
	return services
}
