package dispatch

import (
	"maps"
	"slices"
	"sync"

	"github.com/dhow-project/dhow/stack"
)

// replica holds a node's tables, and the same content in the form that the
// node's other parts read.
type replica struct {
	changed broadcast // a batch was applied
	unsaved wakeup    // the cache is behind

	mu          sync.Mutex // guards what follows
	tables      map[tableID]table
	index       uint64 // of the state
	stale       bool   // the next session must send every record again
	assignments []stack.Assignment
	view        View
	directories map[string]*stack.Directory
}

var assignmentRecords = recordType[stack.Assignment]{name: func(a *stack.Assignment) string { return a.Task.ID }}

func newReplica() *replica {
	return &replica{unsaved: newWakeup(), tables: map[tableID]table{}, directories: map[string]*stack.Directory{}}
}

// fillHello adds the checksums of the tables to h.
func (r *replica) fillHello(h *hello) {
	r.mu.Lock()
	defer r.mu.Unlock()
	encodeChecksums(h, r.tables, r.stale)
}

// invalidate makes the next session replace all records. They stay readable until then.
func (r *replica) invalidate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stale = true
}

// apply applies all of a batch, or returns an error and changes nothing.
func (r *replica) apply(b batch, index uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	assignments, err := r.resolveLocked(b)
	if err != nil {
		return err
	}
	if r.stale {
		delete(r.tables, specsTable) // the hello did not list them, so the leader cannot delete them
	}
	for id, d := range b {
		if d.drop {
			delete(r.tables, id)
			delete(r.directories, id.topic)
			continue
		}
		if r.tables[id] == nil {
			r.tables[id] = table{}
		}
		changed := r.tables[id].apply(d)
		switch id.kind {
		case clusterKind:
			r.view = patchView(r.view, r.tables[id], changed)
		case directoryKind:
			r.directories[id.topic] = patchDirectory(r.directories[id.topic], r.tables[id], changed)
		case tasksKind:
			assignmentRecords.patchFunc(&r.assignments, changed, func(id string) (stack.Assignment, bool) {
				a, ok := assignments[id]
				return a, ok
			})
		}
	}
	r.index, r.stale = index, false
	r.changed.notify()
	r.unsaved.signal()
	return nil
}

// resolveLocked joins the tasks of a batch with their specs. A batch may cross
// a report on its way, so a task keeps its status unless the leader's is newer.
func (r *replica) resolveLocked(b batch) (map[string]stack.Assignment, error) {
	out := make(map[string]stack.Assignment, len(b[tasksTable].put))
	for id, task := range b[tasksTable].put {
		a, err := task.value.(*taskValue).assignment(b[specsTable].put, r.tables[specsTable])
		if err != nil {
			return nil, err
		}
		if i, ok := assignmentRecords.find(r.assignments, id); ok {
			if own := r.assignments[i].Task.Status; !a.Task.Status.Time.After(own.Time) {
				a.Task.Status = own
			}
		}
		out[id] = a
	}
	return out, nil
}

// setStatuses notes what the leader has stored. The leader does not send it back.
func (r *replica) setStatuses(reports []stack.TaskReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, report := range reports {
		if i, ok := assignmentRecords.find(r.assignments, report.Task); ok {
			r.assignments[i].Task.Status = report.Status
			r.unsaved.signal()
		}
	}
}

// snapshot returns the batch that rebuilds the replica. The caller may change
// its tables and its task values.
func (r *replica) snapshot() (batch, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := batch{}
	for id, t := range r.tables {
		b[id] = delta{put: maps.Clone(t)}
	}
	tasks := b[tasksTable].put
	for _, a := range r.assignments {
		t := *tasks[a.Task.ID].value.(*taskValue)
		t.Task.Status = a.Task.Status
		tasks[a.Task.ID] = record{sum: t.Sum, value: &t}
	}
	return b, r.index
}

func (r *replica) readAssignments() []stack.Assignment {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.assignments)
}

func (r *replica) readIndex() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.index
}

func (r *replica) readView() View {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.view
}

func (r *replica) readDirectory(topic string) *stack.Directory {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.directories[topic]
}
