package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api"
)

type rollbackFlags struct {
	to           uint64
	wait, dryRun bool
	waitTimeout  seconds
	grace        seconds
}

func rollbackCmd(a *app) *cobra.Command {
	var f rollbackFlags
	c := &cobra.Command{
		Use: "rollback [STACK]", Short: "Apply an earlier revision of the stack again", Args: cobra.MaximumNArgs(1),
		Long: `Apply an earlier revision of the stack again, as a new one: the last one before it that ran, or
what --to names. Typed again it goes one further back; when nothing is older it says so and brings
back what it has left, if that ran.

Images, secrets and configs are those of then, also where a tag or a file has changed since.`,
		Example:           "  dhow rollback --wait\n  dhow rollback shop --to 3 --dry-run",
		ValidArgsFunction: a.completeStacks,
		RunE:              func(cmd *cobra.Command, args []string) error { return a.rollback(cmd.Context(), f, args) },
	}
	fl := c.Flags()
	fl.Uint64Var(&f.to, "to", 0, "`NUMBER` of the revision, as in dhow history (default: the last one that ran before this)")
	fl.BoolVar(&f.wait, "wait", false, "return when every service is healthy, or has completed")
	fl.Var(&f.waitTimeout, "wait-timeout", "give up waiting after this many `seconds` (default: never)")
	fl.BoolVar(&f.dryRun, "dry-run", false, "print what would change")
	fl.VarP(&f.grace, "timeout", "t", "`seconds` that containers get to stop, over their own stop_grace_period")
	return c
}

func (a *app) rollback(ctx context.Context, f rollbackFlags, args []string) error {
	name, c, revs, err := a.history(ctx, args)
	if err != nil {
		return err
	}
	if f.to == 0 {
		to, passed, err := before(revs)
		if err == nil && to > origin(revs, revs[0].Number) {
			say(a.err, "note: nothing that ran is older: this brings revision %d back, which the last rollback has left\n", to)
		}
		for _, r := range passed {
			say(a.err, "note: revision %d is passed over, it never came up: %s\n", r.Number, r.Result+suffix(": ", r.Message))
		}
		if err != nil {
			return fmt.Errorf("stack %s: %w", name, err)
		}
		f.to = to
	}
	res, err := c.Rollback(ctx, name, api.RollbackRequest{To: f.to, DryRun: f.dryRun, Grace: f.grace.value()})
	if err != nil {
		return err
	}
	say(a.out, "%s goes back to revision %d:\n%s", name, f.to, res.Plan)
	if f.dryRun || res.Plan.Empty() {
		return nil
	}
	w := waitFor(api.GoalRunning, name, nil)
	w.Index, w.Revision = res.Index, res.Plan.Revision
	if f.wait {
		w.Goal = api.GoalHealthy
	}
	ctx, cancel := withWaitTimeout(ctx, f.waitTimeout, "ready")
	defer cancel()
	return a.await(ctx, c, w)
}

// before returns the last completed revision older than the current one, which may
// itself restore an older revision. passed are the skipped ones that never came up.
// If nothing older completed, it returns a completed revision that a rollback
// abandoned. revs begin with the newest.
func before(revs []api.Revision) (number uint64, passed []api.Revision, err error) {
	if len(revs) == 0 {
		return 0, nil, errors.New("its history has no revision to go back to")
	}
	now := origin(revs, revs[0].Number)
	var newest uint64 // not counting the current one
	for _, r := range revs[1:] {
		newest = max(newest, r.Number)
		switch {
		case r.Number >= now:
		case r.Result == "completed":
			return r.Number, passed, nil
		default:
			passed = append(passed, r)
		}
	}
	for _, r := range revs[1:] {
		if r.Number > now && r.Result == "completed" && origin(revs, r.Number) != now {
			return r.Number, passed, nil
		}
	}
	err = errors.New("its history has no earlier revision that ran")
	if newest > 0 {
		return 0, passed, hinted{err, fmt.Sprintf("dhow history, then dhow rollback --to NUMBER, such as %d", newest)}
	}
	return 0, passed, err
}

// origin follows a chain of rollbacks to the revision that was first applied.
func origin(revs []api.Revision, number uint64) uint64 {
	for _, r := range revs { // the newest first: each refers to an older one
		if r.Number == number && r.Back != 0 {
			number = r.Back
		}
	}
	return number
}
