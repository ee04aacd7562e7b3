package startorder

import (
	"slices"
	"strings"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Verdict says what a service waits for. The zero Verdict lets it start.
type Verdict struct {
	WaitsFor string `json:"waitsFor,omitempty"` // such as "db to be healthy"
	Limited  bool   `json:"limited,omitempty"`  // the wait ends after Patience
}

// service is what is known about one service of a stack.
type service struct {
	dependsOn []stack.Dependency
	idle      bool   // it is not meant to run
	hidden    string // why its tasks are not known; "" if they are
	tasks     []task
}

// task is a task that is meant to run.
type task struct {
	stack.Task
	host        string // of its node
	down        bool   // its node is down
	retried     bool   // the managers replace it if it fails
	unconfirmed bool   // its node did not confirm that it runs
}

func (t task) runs() bool { return t.Status.State == stack.TaskRunning && !t.down && !t.unconfirmed }

// progress is how far a dependency is. Among the replicas of a service the highest
// value counts: all that are starting must finish, and then one that works is enough.
type progress int

const (
	abandoned progress = iota // nothing is going to start it
	stuck                     // it is unhealthy, crashes, or has no node
	lost                      // its node is down
	unknown                   // it cannot be observed, or may never start; the wait is limited
	met
	starting
)

// finding is the progress of a dependency, with the words for a Verdict.
type finding struct {
	progress progress
	text     string
}

// stalled reports whether the dependency may take arbitrarily long.
func (f finding) stalled() bool { return f.progress == stuck || f.progress == lost }

// decision evaluates the services of one stack.
type decision struct {
	services map[string]*service
	blockers map[string]finding // by service
}

// decide says what a service waits for. It is pure.
func decide(services map[string]*service, name string) Verdict {
	d := decision{services, map[string]finding{}}
	f := d.blocker(name)
	return Verdict{WaitsFor: f.text, Limited: f.progress == unknown}
}

// blocker returns the dependency that holds a service back, or the zero finding.
// An unknown dependency comes last, because the wait for it ends after a time.
func (d decision) blocker(name string) finding {
	s := d.services[name]
	first, seen := d.blockers[name]
	if seen || s == nil {
		return first
	}
	d.blockers[name] = first // tasks of different versions can form a cycle
	// A service that already runs without its dependency gains nothing from fewer replicas.
	serves := slices.ContainsFunc(s.tasks, task.runs)
	for _, dep := range s.dependsOn {
		f := d.dependency(dep)
		if f.text == "" || f.stalled() && (dep.Optional || serves) {
			continue
		}
		// A plain depends_on only asks for an order. One broken backend must not keep a
		// proxy away from all the others for good.
		if f.stalled() && dep.Condition != stack.Healthy && dep.Condition != stack.Completed {
			f.progress = unknown
		}
		if first.text == "" || first.progress == unknown {
			first = f
		}
	}
	d.blockers[name] = first
	return first
}

// dependency evaluates one entry of depends_on.
func (d decision) dependency(dep stack.Dependency) finding {
	s := d.services[dep.Service]
	switch {
	case s == nil || s.idle:
		return finding{}
	case s.hidden != "":
		return finding{unknown, goal(dep) + ": " + s.hidden}
	case len(s.tasks) == 0:
		return finding{stuck, goal(dep)}
	}
	var best finding
	for _, t := range s.tasks {
		if f := evaluate(dep, t); f.progress > best.progress {
			best = f
		}
	}
	switch {
	case slices.ContainsFunc(s.tasks, task.runs):
	case best.progress == met: // a completed job does not run again, so its own dependencies take its place
		return d.blocker(dep.Service)
	case best.progress == starting && d.blocker(dep.Service).stalled():
		best.progress = stuck
	}
	return best
}

// evaluate judges one task of a dependency.
func evaluate(dep stack.Dependency, t task) finding {
	switch st := t.Status; {
	case st.State == stack.TaskCompleted:
		return finding{progress: met}
	case t.Node == "", st.State == stack.TaskFailed && (st.NotStarted || t.retried):
		return finding{stuck, dep.Service + ", which cannot start"}
	case st.State == stack.TaskFailed, st.StoppedByHand():
		return finding{progress: abandoned}
	case t.down:
		return finding{lost, dep.Service + ", whose node " + t.host + " is down"}
	case t.unconfirmed:
		return finding{unknown, dep.Service + ", whose node " + t.host + " does not answer"}
	case crashed(st):
		return finding{stuck, dep.Service + ", which " + st.Message}
	case st.State != stack.TaskRunning, dep.Condition == stack.Completed, dep.Condition == stack.Healthy && st.Health == "starting":
		return finding{starting, goal(dep)}
	case dep.Condition == stack.Healthy && st.Health == "unhealthy":
		return finding{stuck, dep.Service + ", which is unhealthy"}
	}
	return finding{progress: met}
}

// crashed reports whether a container is between restarts for a reason other than the reboot.
func crashed(st stack.TaskStatus) bool {
	return st.State == stack.TaskReady && strings.HasPrefix(st.Message, "restarts after ") && !strings.HasSuffix(st.Message, runtime.MachineDown)
}

func goal(dep stack.Dependency) string {
	switch dep.Condition {
	case stack.Healthy:
		return dep.Service + " to be healthy"
	case stack.Completed:
		return dep.Service + " to complete"
	}
	return dep.Service + " to start"
}
