package startorder

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// Statuses are the live statuses of a stack's tasks on one node, by task ID.
type Statuses = map[string]stack.TaskStatus

// Probe reads the Statuses of a node. It returns errors.ErrUnsupported for a node
// of an older release, whose stored statuses then count.
type Probe func(ctx context.Context, node string) (Statuses, error)

const (
	probeTimeout = 2 * time.Second
	// maxProbes bounds the replicas of one service that are confirmed, so that the
	// number of requests does not grow with the cluster.
	maxProbes = 8
)

// Judge is the leader's verdict on a service. st.Nodes must be filled in.
func Judge(ctx context.Context, st stack.Status, name string, probe Probe) Verdict {
	services := fromState(st)
	if v := decide(services, name); v.WaitsFor != "" && !v.Limited {
		return v
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var probes sync.WaitGroup
	for node, tasks := range doubt(services, name) {
		probes.Go(func() {
			live, err := probe(ctx, node)
			for _, t := range tasks {
				t.unconfirmed = err != nil && !errors.Is(err, errors.ErrUnsupported)
				if err == nil {
					t.Status = live[t.ID]
				}
			}
		})
	}
	probes.Wait()
	return decide(services, name)
}

// fromState returns the services as the managers have stored them.
func fromState(st stack.Status) map[string]*service {
	services := make(map[string]*service, len(st.Services))
	for _, s := range st.Services {
		global := s.Mode == stack.Global || s.Mode == stack.GlobalJob // Wanted leaves out nodes that are down
		services[s.Name] = &service{
			dependsOn: st.Stack.Services[s.Name].DependsOn,
			idle:      s.Desired != stack.DesiredRun || s.Wanted == 0 && !global,
		}
	}
	for _, t := range st.Tasks {
		s := services[t.Service]
		if s == nil || t.Desired == stack.DesiredRemove {
			continue
		}
		node, policy := st.Nodes[t.Node], st.Stack.Services[t.Service].Container.Restart
		endless := policy.Condition != "" && policy.Condition != "no" && policy.MaxAttempts == 0
		s.tasks = append(s.tasks, task{Task: t, host: node.Hostname, down: node.Down, retried: endless || t.Retry != 0})
	}
	return services
}

// doubt marks the running tasks of a service and of all that it depends on as
// unconfirmed. It returns, by node, those to ask about.
func doubt(services map[string]*service, name string) map[string][]*task {
	ask, seen := map[string][]*task{}, map[string]bool{}
	for queue := []string{name}; len(queue) > 0; queue = queue[1:] {
		s := services[queue[0]]
		if s == nil || seen[queue[0]] {
			continue
		}
		seen[queue[0]] = true
		for _, dep := range s.dependsOn {
			queue = append(queue, dep.Service)
		}
		asked := 0
		for i := range s.tasks {
			t := &s.tasks[i]
			t.unconfirmed = t.runs()
			if t.unconfirmed && asked < maxProbes {
				ask[t.Node] = append(ask[t.Node], t)
				asked++
			}
		}
	}
	return ask
}
