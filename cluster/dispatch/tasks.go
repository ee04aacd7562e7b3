package dispatch

import (
	"cmp"
	"fmt"

	"github.com/dhow-project/dhow/stack"
)

// taskValue is the value of a record in the tasks table: an assignment with
// references in place of the specs that it shares with other tasks.
type taskValue struct {
	Sum     uint64              `json:"sum"`
	Task    stack.Task          `json:"task"`
	Service string              `json:"service,omitempty"`
	Stack   string              `json:"stack,omitempty"`
	Hash    string              `json:"hash,omitempty"`
	Secrets map[string]string   `json:"secrets,omitzero"` // references by key
	Configs map[string]string   `json:"configs,omitzero"`
	Auth    *stack.RegistryAuth `json:"auth,omitempty"`
	Volumes map[string]string   `json:"volumes,omitempty"`
}

// size estimates the encoded length. Measuring it would cost as much as sending it.
func (t *taskValue) size() int {
	return 768 + len(t.Task.Status.Message) + 128*(len(t.Task.Anonymous)+len(t.Task.Status.Anonymous)) + 64*(len(t.Secrets)+len(t.Configs)+len(t.Volumes))
}

// ownTables is what the leader remembers of the tables that only one node reads.
type ownTables struct {
	tasks map[string]taskSummary // by ID
	specs table                  // only keys before the first batch
}

// taskSummary stands for a task that a node has. Keeping the task itself would
// cost the leader a second copy of every task in the cluster.
type taskSummary struct {
	sum   uint64
	specs []*spec // nil before the first batch
}

// update adds the deltas to b that give the node these assignments.
func (o *ownTables) update(b batch, assignments []stack.Assignment, d dirty, cache *specCache) error {
	var changes delta
	tasks := make(map[string]taskSummary, len(assignments))
	for i := range assignments {
		id := assignments[i].Task.ID
		old, had := o.tasks[id]
		if had && !d.allTasks && !d.tasks[id] {
			tasks[id] = old
			continue
		}
		t, specs, err := splitAssignment(&assignments[i], cache)
		if err != nil {
			return fmt.Errorf("task %s: %w", id, err)
		}
		tasks[id] = taskSummary{t.Sum, specs}
		if !had || old.sum != t.Sum {
			changes.set(id, record{sum: t.Sum, value: t})
		}
	}
	for id := range o.tasks {
		if _, kept := tasks[id]; !kept {
			changes.deleted = append(changes.deleted, id)
		}
	}
	b.add(tasksTable, changes)
	o.tasks = tasks
	if d.allTasks || !changes.empty() {
		specs := o.usedSpecs()
		b.add(specsTable, o.specs.diff(specs, nil))
		o.specs = specs
	}
	return nil
}

// usedSpecs returns the specs that some task refers to. They need no checksum,
// because a reference is a hash of the content.
func (o *ownTables) usedSpecs() table {
	out := make(table, len(o.specs))
	for _, t := range o.tasks {
		for _, s := range t.specs {
			out[s.Ref] = record{value: s}
		}
	}
	return out
}

// splitAssignment returns a task's value and the specs that it refers to.
func splitAssignment(a *stack.Assignment, cache *specCache) (t *taskValue, specs []*spec, err error) {
	specs = make([]*spec, 0, 2+len(a.Secrets)+len(a.Configs))
	ref := func(kind string, value any) string {
		s, failed := cache.get(kind, value)
		if failed != nil {
			err = failed
			return ""
		}
		specs = append(specs, s)
		return s.Ref
	}
	t = &taskValue{Task: a.Task, Hash: a.Hash, Auth: a.Auth, Volumes: a.Volumes}
	if a.Service != nil {
		t.Service = ref(serviceSpec, a.Service)
	}
	if a.Stack != nil {
		t.Stack = ref(stackSpec, a.Stack)
	}
	t.Secrets = mapValues(a.Secrets, func(data []byte) string { return ref(secretSpec, data) })
	t.Configs = mapValues(a.Configs, func(data []byte) string { return ref(configSpec, data) })
	t.Sum = taskSum(t)
	return t, specs, err
}

// assignment is the inverse of splitAssignment. It looks for specs in both tables.
func (t *taskValue) assignment(received, stored table) (a stack.Assignment, err error) {
	find := func(kind, ref string) any {
		s, ok := cmp.Or(received[ref].value, stored[ref].value).(*spec)
		if !ok || s.Kind != kind {
			err = fmt.Errorf("task %s: its %s %q has not been sent", t.Task.ID, kind, ref)
			return nil
		}
		return s.Value
	}
	files := func(kind string, refs map[string]string) map[string][]byte {
		return mapValues(refs, func(ref string) []byte {
			data, _ := find(kind, ref).([]byte)
			return data
		})
	}
	a = stack.Assignment{Task: t.Task, Hash: t.Hash, Auth: t.Auth, Volumes: t.Volumes}
	if t.Service != "" {
		a.Service, _ = find(serviceSpec, t.Service).(*stack.Service)
	}
	if t.Stack != "" {
		a.Stack, _ = find(stackSpec, t.Stack).(*stack.Stack)
	}
	a.Secrets, a.Configs = files(secretSpec, t.Secrets), files(configSpec, t.Configs)
	return a, err
}

// mapValues converts the values of a map. A nil map stays nil.
func mapValues[A, B any](in map[string]A, convert func(A) B) map[string]B {
	if in == nil {
		return nil
	}
	out := make(map[string]B, len(in))
	for key, v := range in {
		out[key] = convert(v)
	}
	return out
}
