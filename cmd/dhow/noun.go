package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/internal/table"
)

// nounList is the list of a noun: what to ask for and how to show it.
type nounList[Item, Row any] struct {
	noun    string // "volume"
	filters string // keys that --filter takes
	ofStack string // a filter that selects the items of the stack shop, for the example
	list    func(*client.Client, context.Context, client.Filters) ([]Item, error)
	row     func(Item) Row
	columns []table.Column[Row]
	node    func(Row) string // the node of an item, "" where there is but one; may be nil

	optional []table.Column[Row] // last columns, each shown when some item has a value
}

func nounLsCmd[Item, Row any](a *app, n nounList[Item, Row]) *cobra.Command {
	var o table.Options
	var filter []string
	c := &cobra.Command{
		Use: "ls", Short: "List " + n.noun + "s", Args: cobra.NoArgs,
		Example: "  dhow " + n.noun + " ls\n  dhow " + n.noun + " ls --filter " + n.ofStack,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f, err := parseFilters(filter)
			if err != nil {
				return err
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			items, err := n.list(c, cmd.Context(), f)
			if err != nil {
				return err
			}
			var rows []Row
			for _, item := range items {
				rows = append(rows, n.row(item))
			}
			columns := n.columns
			if n.node != nil && slices.ContainsFunc(rows, func(r Row) bool { return n.node(r) != "" }) {
				columns = slices.Insert(slices.Clone(columns), 1, table.Column[Row]{Head: "NODE", Value: n.node})
			}
			for _, column := range n.optional {
				if slices.ContainsFunc(rows, func(r Row) bool { return column.Value(r) != "" }) {
					columns = append(slices.Clone(columns), column)
				}
			}
			return table.Print(a.out, a.fit(o), rows, columns)
		},
	}
	listFlags(c, &o)
	c.Flags().StringArrayVar(&filter, "filter", nil, "KEY=VALUE: "+n.filters)
	return c
}

func parseFilters(args []string) (client.Filters, error) {
	f := client.Filters{}
	for _, arg := range args {
		k, v, ok := strings.Cut(arg, "=")
		if !ok {
			return nil, usagef("--filter %s: use KEY=VALUE", arg)
		}
		f[k] = append(f[k], v)
	}
	return f, nil
}

func labelList(m map[string]string) string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		parts = append(parts, k+"="+m[k])
	}
	return strings.Join(parts, ",")
}

// inspectCmd prints what the daemon knows of each argument as one JSON list.
func inspectCmd(a *app, what string, complete completion, get func(cmd *cobra.Command, c *client.Client, name string) (any, error)) *cobra.Command {
	var format string
	c := &cobra.Command{
		Use: "inspect " + strings.ToUpper(what) + "...", Short: "Print all that is known of a " + what, Args: cobra.MinimumNArgs(1), ValidArgsFunction: complete,
		Example: "  dhow " + what + " inspect NAME\n  dhow " + what + " inspect --format '{{.Labels}}' NAME",
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			var found []any
			var errs []error
			for _, name := range args {
				v, err := get(cmd, c, name)
				if err != nil {
					errs = append(errs, err)
					continue
				}
				found = append(found, v)
			}
			if format != "" {
				if found, err = decoded(found); err != nil {
					return err
				}
				err = table.Print(a.out, table.Options{Format: format}, found, []table.Column[any]{{Value: func(v any) string { return fmt.Sprint(v) }}})
			} else if found != nil {
				err = printJSON(a.out, found)
			}
			return errors.Join(append(errs, err)...)
		},
	}
	c.Flags().StringVar(&format, "format", "", "json (one object a line), or a Go template")
	return c
}

// prettyFlag adds --pretty to an inspect command. show prints one argument after
// the separator, or nothing if it fails.
func (a *app) prettyFlag(cmd *cobra.Command, show func(ctx context.Context, c *client.Client, name, separator string) error) {
	pretty := cmd.Flags().Bool("pretty", false, "for people instead of JSON")
	asJSON := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*pretty {
			return asJSON(cmd, args)
		}
		c, err := a.daemonClient(cmd.Context())
		if err != nil {
			return err
		}
		separator := ""
		for _, name := range args {
			if err := show(cmd.Context(), c, name, separator); err != nil {
				return err
			}
			separator = "\n"
		}
		return nil
	}
}

// decoded makes values whose fields a template can name of answers that are kept as they came.
func decoded(found []any) ([]any, error) {
	for i, v := range found {
		raw, ok := v.(json.RawMessage)
		if !ok {
			continue
		}
		var fields any
		if err := json.Unmarshal(raw, &fields); err != nil {
			return nil, err
		}
		found[i] = fields
	}
	return found, nil
}

// removeEach removes all it can and reports every failure.
func (a *app) removeEach(cmd *cobra.Command, names []string, remove func(c *client.Client, name string) error) error {
	c, err := a.daemonClient(cmd.Context())
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range names {
		if err := remove(c, name); err != nil {
			errs = append(errs, err)
			continue
		}
		fmt.Fprintln(a.out, name)
	}
	return errors.Join(errs...)
}

func (a *app) printPrune(what string, names []string, space uint64) error {
	for _, n := range names {
		fmt.Fprintln(a.out, strings.TrimSpace("removed "+what), n)
	}
	_, err := fmt.Fprintf(a.out, "reclaimed %s\n", units.HumanSize(float64(space)))
	return err
}

var errDeclined = errors.New("nothing was removed")

// confirm asks on a terminal; without one the user must say --force.
func (a *app) confirm(ctx context.Context, what string) error {
	if _, tty := terminal(a.in); !tty {
		return hinted{errors.New(what), "the same with --force: standard input is no terminal to ask on"}
	}
	say(a.err, "%s Go on? [y/N] ", what)
	answer, err := a.answer(ctx, func() (text string, _ error) {
		_, _ = fmt.Fscanln(a.in, &text) // no answer is no
		return text, nil
	})
	if err != nil {
		return err
	}
	if strings.ToLower(answer) != "y" && strings.ToLower(answer) != "yes" {
		return errDeclined
	}
	return nil
}
