package main

import (
	"context"
	"time"

	"github.com/dhow-project/dhow/api/client"
)

// copyImages waits until the images of a stack that no registry has are on two
// nodes, so that a lost machine does not take them along. That this cannot be done
// now is a warning: the stack runs, and the cluster goes on trying.
func (a *app) copyImages(ctx context.Context, c *client.Client, stackName string) error {
	began, announced := time.Now(), false
	for {
		done, err := c.CopyImages(ctx, stackName)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case client.IsUnknownRequest(err): // the manager that leads is of an earlier release
			return nil
		case err != nil:
			a.warn([]string{message(err)})
			return nil
		case done:
			return nil
		case !announced && time.Since(began) > time.Second:
			announced = true
			say(a.err, "copying images that no registry has to a second node\n")
		}
	}
}
