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

// Patience is how long a container waits for a dependency that cannot be observed.
// It covers machines that boot at different speeds. After that, a node that is cut
// off from its managers is of more use with its containers running.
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

	mu           sync.Mutex
	unknownSince map[[2]string]time.Time // by stack and service; guarded by mu
}

// NewGate returns a gate.
func NewGate(cfg GateConfig) *Gate {
	return &Gate{cfg: cfg, unknownSince: map[[2]string]time.Time{}}
}

// WaitsFor names what a service still needs, or returns "" if it may start.
func (g *Gate) WaitsFor(ctx context.Context, stackName, name string) string {
	v := g.verdict(ctx, stackName, name)
	waited := g.timeUnknown([2]string{stackName, name}, v)
	switch {
	case !v.Unknown:
		return v.WaitsFor
	case waited < Patience:
		return fmt.Sprintf("%s (for at most %.0f minutes)", v.WaitsFor, Patience.Minutes())
	}
	g.cfg.Log.Warn("a container starts although the state of its dependency is unknown", "stack", stackName, "service", name, "dependency", v.WaitsFor)
	return ""
}

// timeUnknown returns for how long all verdicts on a service have been unknown.
func (g *Gate) timeUnknown(key [2]string, v Verdict) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !v.Unknown {
		delete(g.unknownSince, key)
		return 0
	}
	if g.unknownSince[key].IsZero() {
		g.unknownSince[key] = time.Now()
	}
	return time.Since(g.unknownSince[key])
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
		return Verdict{WaitsFor: "its dependencies: " + err.Error(), Unknown: true}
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
