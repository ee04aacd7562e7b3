package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/rollout"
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
		if f.to, err = a.rollbackTarget(revs); err != nil {
			return fmt.Errorf("stack %s: %w", name, err)
		}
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

// rollbackTarget returns the default revision and explains a surprising choice.
func (a *app) rollbackTarget(revs []api.Revision) (uint64, error) {
	target, err := rollout.ChooseRollback(revs)
	if target.Forward {
		say(a.err, "note: nothing that ran is older: this brings revision %d back, which the last rollback has left\n", target.Revision)
	}
	for _, r := range target.Skipped {
		say(a.err, "note: revision %d is passed over, it never came up: %s\n", r.Number, r.Result+suffix(": ", r.Message))
	}
	if err != nil && len(revs) > 1 {
		return 0, hinted{err, fmt.Sprintf("dhow history, then dhow rollback --to NUMBER, such as %d", revs[1].Number)}
	}
	return target.Revision, err
}
