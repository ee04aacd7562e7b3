package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/internal/wallclock"
)

type logsFlags struct {
	follow bool
	tail   string
	period
	logStyle
}

func logsCmd(a *app) *cobra.Command {
	var f logsFlags
	c := &cobra.Command{
		Use: "logs [SERVICE...]", Short: "Print the output of services",
		Long: `Print the output of services on all nodes, in the order of its times. A node that does not answer is
left out: a line on standard error says so, and the exit code stays 0. With --follow, a container
that is replaced on another node is followed there.`,
		Example: `  dhow logs                      everything that was printed
  dhow logs -f --tail 20 web     the last lines of web, and what comes
  dhow logs --since 10m`,
		ValidArgsFunction: a.completeServices,
		RunE: func(cmd *cobra.Command, args []string) error {
			_, name, services, err := a.target(cmd.Context(), args)
			if err != nil {
				return err
			}
			opt, err := f.options(name, services)
			if err != nil {
				return err
			}
			return a.printLogs(cmd.Context(), opt, f.logStyle)
		},
	}
	fl := c.Flags()
	fl.BoolVarP(&f.follow, "follow", "f", false, "go on with what comes, also of containers that start later")
	fl.StringVarP(&f.tail, "tail", "n", "all", "number of last lines of each container, or all")
	fl.StringVar(&f.since, "since", "", "from this time on: 2026-01-02T15:04:05Z, or 10m ago")
	fl.StringVar(&f.until, "until", "", "up to this time")
	fl.BoolVarP(&f.timestamps, "timestamps", "t", false, "print the time of each line")
	fl.BoolVar(&f.noPrefix, "no-log-prefix", false, "print no names of containers")
	fl.BoolVar(&f.noColor, "no-color", false, "print no colours")
	return c
}

func (f logsFlags) options(stackName string, services []string) (opt follow.LogOptions, err error) {
	opt = follow.LogOptions{Stack: stackName, Services: services, Follow: f.follow}
	if f.tail != "" && f.tail != "all" {
		n, err := strconv.Atoi(f.tail)
		if err != nil || n < 0 {
			return opt, usagef("--tail %s: use a number or all", f.tail)
		}
		opt.Tail = &n
	}
	opt.Since, opt.Until, err = f.period.parse(wallclock.Now())
	return opt, err
}

// period holds --since and --until.
type period struct{ since, until string }

func (p period) parse(now time.Time) (since, until time.Time, err error) {
	if since, err = parseTime(p.since, now); err != nil {
		return since, until, usagef("--since %s: %w", p.since, err)
	}
	if until, err = parseTime(p.until, now); err != nil {
		return since, until, usagef("--until %s: %w", p.until, err)
	}
	return since, until, nil
}

// parseTime takes a moment, seconds since 1970, or a duration before now; "" is the zero time.
func parseTime(s string, now time.Time) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if d, err := time.ParseDuration(s); err == nil {
		return now.Add(-d), nil
	}
	if sec, err := strconv.ParseFloat(s, 64); err == nil {
		return time.Unix(0, int64(sec*1e9)), nil
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02"} {
		if t, err := time.ParseInLocation(layout, s, time.Local); err == nil {
			return t, nil
		}
	}
	return time.Time{}, errors.New("use a time such as 2026-01-02T15:04:05Z or a duration such as 10m")
}

// printLogs prints the output of a stack's containers.
func (a *app) printLogs(ctx context.Context, opt follow.LogOptions, style logStyle) error {
	style.noColor = style.noColor || !a.fancy(a.out)
	p := newLogPrinter(a.out, style)
	opt.OnContainer = p.add
	return a.cluster.Logs(ctx, opt, p.print)
}
