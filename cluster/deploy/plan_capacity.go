package deploy

import (
	"fmt"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// checkCapacity refuses more tasks than the nodes can hold, because thousands of
// tasks that stay pending would occupy the leader. Nodes that are down count, since
// they usually return. It always accepts as many tasks as are already placed, and a
// request that raises no replica count.
func checkCapacity(snap *state.Snapshot, stackName string, services map[string]stack.Service) error {
	sum, most, largest, more := 0, "", 0, false
	for name, s := range services {
		if s.Mode == stack.Global || s.Mode == stack.GlobalJob {
			continue
		}
		old := snap.Service(stackName, name)
		more = more || old == nil || s.Replicas > old.Spec.Replicas
		n := concurrentTasks(s)
		sum += n
		if most == "" || n > largest || n == largest && name < most {
			most, largest = name, n
		}
	}
	nodes := len(snap.Nodes())
	if !more || sum <= max(stack.NodeTasks*nodes, placed(snap, stackName)) {
		return nil
	}
	have := "one node takes"
	if nodes != 1 {
		have = fmt.Sprintf("%d nodes take", nodes)
	}
	return fmt.Errorf("%d containers are wanted, %d of them of service %s, and %s at most %d of a stack: ask for less (dhow scale %s=NUMBER), or let more nodes join: %w",
		sum, largest, most, have, stack.NodeTasks*nodes, most, runtime.ErrInvalid)
}

// concurrentTasks returns how many tasks of a service exist at the same time. A job
// creates its remaining tasks as earlier ones complete.
func concurrentTasks(s stack.Service) int {
	n := min(s.Replicas, stack.MaxReplicas)
	if s.Mode == stack.ReplicatedJob && s.MaxConcurrent > 0 {
		n = min(n, s.MaxConcurrent)
	}
	return n
}

// placed counts the tasks of a stack that have a node and are not being removed.
func placed(snap *state.Snapshot, stackName string) (n int) {
	for _, t := range snap.Tasks(stackName) {
		if t.Node != "" && t.Desired != stack.DesiredRemove {
			n++
		}
	}
	return n
}
