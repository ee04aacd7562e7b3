package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/runtime"
)

func waitCmd(a *app) *cobra.Command {
	var downAfter bool
	c := &cobra.Command{
		Use: "wait SERVICE...", Short: "Wait until the first of these services ends, and end with its exit code",
		Example: "  dhow wait tests", Args: cobra.MinimumNArgs(1), ValidArgsFunction: a.completeServices,
		RunE: func(cmd *cobra.Command, args []string) error {
			code, err := a.waitFirst(cmd.Context(), args)
			if err != nil {
				return err
			}
			if downAfter {
				if err := a.down(cmd.Context(), downFlags{}, nil); err != nil {
					return err
				}
			}
			fmt.Fprintln(a.out, code)
			if code != 0 {
				return exitError(code)
			}
			return nil
		},
	}
	c.Flags().BoolVar(&downAfter, "down-project", false, "then remove the stack")
	return c
}

func (a *app) waitFirst(ctx context.Context, services []string) (int, error) {
	c, name, services, err := a.target(ctx, services)
	if err != nil {
		return 0, err
	}
	list, err := a.containers(ctx, name, services, true)
	if err != nil {
		return 0, err
	}
	if len(list) == 0 {
		return 0, hinted{fmt.Errorf("no container of %s", strings.Join(services, ", ")), "dhow up -d " + strings.Join(services, " ")}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type end struct {
		container follow.Container
		client.Waited
	}
	ends := make(chan end, len(list))
	for _, ct := range list {
		ch, err := c.WaitContainer(ctx, ct.ID, runtime.WaitNotRunning)
		if err != nil {
			ends <- end{ct, client.Waited{Err: err}}
			continue
		}
		go func() { ends <- end{ct, <-ch} }()
	}
	var gone error
	for range list {
		e := <-ends
		if e.Err == nil || !a.cluster.Lost(e.container, e.Err) {
			return e.Code, e.Err
		}
		gone = e.Err // its node is lost, so wait for the others
	}
	return 0, gone
}
