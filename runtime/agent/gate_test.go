package agent

import (
	"errors"
	"testing"

	"github.com/dhow-project/dhow/stack"
)

func TestWaitingAtTheGateUsesUpNoTries(t *testing.T) {
	a := New(Config{})
	e := &entry{assignment: stack.Assignment{Task: stack.Task{ID: "t", Desired: stack.DesiredRun}}}
	for range 2 * tries {
		a.failed(e, &dependencyError{"db to be healthy"})
	}
	for try := 1; try <= tries; try++ {
		a.failed(e, errors.New("the network is not ready"))
		if st := e.assignment.Task.Status; (st.State == stack.TaskFailed) != (try == tries) {
			t.Errorf("after try %d: %+v", try, st)
		}
	}
}
