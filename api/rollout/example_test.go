package rollout_test

import (
	"context"
	"fmt"
	"log"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/readiness"
	"github.com/dhow-project/dhow/api/rollout"
	"github.com/dhow-project/dhow/stack/compose"
)

// This program applies compose.yaml and waits as `dhow up --wait` does.
func ExampleWait() {
	ctx := context.Background()
	project, err := compose.Load(ctx, compose.Options{})
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.Dial(client.DefaultHost)
	if err != nil {
		log.Fatal(err)
	}
	applied, err := c.Deploy(ctx, api.ApplyRequest{Stack: project.Stack})
	if err != nil {
		log.Fatal(err)
	}
	err = rollout.Wait(ctx, c, rollout.Options{
		Stack:      project.Stack.Name,
		Target:     readiness.Target{Goal: api.GoalHealthy, Updates: readiness.UpdatesOf(applied.Plan.Steps, project.Stack)},
		Index:      applied.Index,
		Revision:   applied.Plan.Revision,
		OnProgress: func(r api.Readiness) { fmt.Println(r.Services) },
	})
	if err != nil {
		log.Fatal(err)
	}
}
