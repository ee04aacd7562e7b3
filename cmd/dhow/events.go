package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/internal/plain"
	"github.com/dhow-project/dhow/internal/wallclock"
)

func eventsCmd(a *app) *cobra.Command {
	var asJSON bool
	var format string
	var when period
	c := &cobra.Command{
		Use: "events [SERVICE...]", Short: "Print what happens to the stack's containers, until Ctrl-C",
		Long: `Print what happens to the stack's containers on all nodes, until Ctrl-C. A node that does not answer
is left out until it is back: a line on standard error says so.`,
		Example: "  dhow events\n  dhow events --json --since 1h --until 0s", ValidArgsFunction: a.completeServices,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch format {
			case "json":
				asJSON = true
			case "":
			default:
				return usagef("--format %s: use json", format)
			}
			since, until, err := when.parse(wallclock.Now())
			if err != nil {
				return err
			}
			name, err := a.stackName(cmd.Context())
			if err != nil {
				return err
			}
			if _, err := a.daemonClient(cmd.Context()); err != nil {
				return err
			}
			opt := follow.EventOptions{Stack: name, Services: args, Since: since, Until: until}
			return a.cluster.Events(cmd.Context(), opt, func(e api.EventMessage) error { return a.printEvent(e, asJSON) })
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "one object a line")
	c.Flags().StringVar(&format, "format", "", "json: the same as --json")
	mustComplete(c.RegisterFlagCompletionFunc("format", cobra.FixedCompletions([]string{"json"}, cobra.ShellCompDirectiveNoFileComp)))
	c.Flags().StringVar(&when.since, "since", "", "from this time on: 2026-01-02T15:04:05Z, or 10m ago")
	c.Flags().StringVar(&when.until, "until", "", "up to this time, then end")
	return c
}

func (a *app) printEvent(e api.EventMessage, asJSON bool) error {
	attrs := map[string]string{}
	for k, v := range e.Actor.Attributes {
		if !strings.HasPrefix(k, "com.docker.compose.") {
			attrs[k] = v
		}
	}
	t := time.Unix(0, e.TimeNano)
	if asJSON {
		return json.NewEncoder(a.out).Encode(map[string]any{
			"time": t.Format(time.RFC3339Nano), "type": e.Type, "action": e.Action, "id": e.Actor.ID,
			"service": e.Actor.Attributes[follow.LabelService], "attributes": attrs,
		})
	}
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(attrs)) {
		parts = append(parts, k+"="+attrs[k])
	}
	line := fmt.Sprintf("%s %s %s %s (%s)", t.Format("2006-01-02 15:04:05.000000"), e.Type, e.Action, e.Actor.ID[:min(12, len(e.Actor.ID))], strings.Join(parts, ", "))
	_, err := fmt.Fprintln(a.out, plain.Line(line))
	return err
}
