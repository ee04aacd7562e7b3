package readiness_test

import (
	"fmt"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/readiness"
	"github.com/dhow-project/dhow/stack"
)

func ExampleCheck() {
	st := api.StackStatus{ // as client.Client.Stack returns it
		Services: []api.ServiceStatus{{Name: "web", Desired: stack.DesiredRun, Wanted: 2}},
		Tasks: []stack.Task{
			{Service: "web", Desired: stack.DesiredRun, Status: stack.TaskStatus{State: stack.TaskRunning, Health: "healthy"}},
			{Service: "web", Desired: stack.DesiredRun, Status: stack.TaskStatus{State: stack.TaskRunning, Health: "starting"}},
		},
	}
	for _, goal := range []api.Goal{api.GoalRunning, api.GoalHealthy} {
		r := readiness.Check(st, readiness.Target{Goal: goal}, time.Now())
		fmt.Printf("%s: %v (%s)\n", goal, r.Ready, r.Services[0].Status)
	}
	// Output:
	// running: true (running 2/2)
	// healthy: false (waiting 1/2)
}
