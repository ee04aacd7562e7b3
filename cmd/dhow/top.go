package main

import (
	"context"
	"fmt"

	"github.com/moby/moby/api/types/container"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/internal/table"
)

// topRow is a process, with the titles of ps as they are.
type topRow map[string]string

func topCmd(a *app) *cobra.Command {
	var o table.Options
	c := &cobra.Command{
		Use: "top [SERVICE...]", Short: "List the processes of services", ValidArgsFunction: a.completeServices,
		Example: "  dhow top web\n  dhow top --format json\n  dhow top --format '{{.PID}} {{.CMD}}'",
		RunE: func(cmd *cobra.Command, args []string) error {
			c, list, err := a.targets(cmd.Context(), args, false)
			if err != nil {
				return err
			}
			tops, err := a.tops(cmd.Context(), c, list)
			if err != nil {
				return err
			}
			first := true
			for i, top := range tops {
				if top == nil {
					continue
				}
				if o.Format == "" || o.Format == "table" {
					if !first {
						fmt.Fprintln(a.out)
					}
					first = false
					fmt.Fprintln(a.out, list[i].Name()+a.at(list[i]))
				}
				if err := printTop(a, o, list[i], top.Titles, top.Processes); err != nil {
					return err
				}
			}
			return nil
		},
	}
	c.Flags().StringVar(&o.Format, "format", "", "table (default), json (one object a line), or a Go template")
	return c
}

// tops lists the processes of containers in parallel. An entry is nil if its
// container has exited or its node is lost.
func (a *app) tops(ctx context.Context, c *client.Client, list []follow.Container) ([]*container.TopResponse, error) {
	tops := make([]*container.TopResponse, len(list))
	g, gctx := errgroup.WithContext(ctx)
	for i, ct := range list {
		g.Go(func() error {
			top, err := c.Top(gctx, ct.ID, "")
			if a.vanished(ct, err) {
				return nil
			}
			tops[i] = &top
			return err
		})
	}
	return tops, g.Wait()
}

// at is "@host" where there are several nodes.
func (a *app) at(ct follow.Container) string {
	if !a.cluster.Several() {
		return ""
	}
	return suffix("@", ct.Node.Hostname)
}

func printTop(a *app, o table.Options, ct follow.Container, titles []string, processes [][]string) error {
	cols := make([]table.Column[topRow], len(titles))
	for i, t := range titles {
		cols[i] = table.Column[topRow]{Head: t, Value: func(r topRow) string { return r[t] }}
	}
	if len(cols) > 0 {
		cols[len(cols)-1].Min = 20 // the command
	}
	rows := make([]topRow, 0, len(processes))
	for _, p := range processes {
		r := topRow{"Name": ct.Name(), "Node": ct.Node.Hostname, "Service": ct.Service()}
		for i, t := range titles[:min(len(titles), len(p))] {
			r[t] = p[i]
		}
		rows = append(rows, r)
	}
	return table.Print(a.out, a.fit(o), rows, cols)
}
