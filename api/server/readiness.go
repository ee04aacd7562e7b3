package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/readiness"
	"github.com/dhow-project/dhow/api/rollout"
	"github.com/dhow-project/dhow/internal/wallclock"
)

func (s *server) readinessRoutes() {
	s.onLoopback("GET /dhow/v1/stacks/{name}/ready", stackReady)
	s.onLoopback("GET /dhow/v1/stacks/{name}/wait", waitStack)
}

// stackReady answers how far a stack is from a goal now.
func stackReady(w http.ResponseWriter, r *http.Request, self *client.Client) error {
	target, err := targetParams(r)
	if err != nil {
		return err
	}
	required := target.Services
	if target.Goal == api.GoalGone {
		required = nil
	}
	st, err := stackWith(r, self, required)
	if target.Goal == api.GoalGone && client.IsNotFound(err) {
		return ok(w, readiness.Report{}.Readiness())
	}
	if err != nil {
		return err
	}
	return ok(w, readiness.Check(st, target, wallclock.Now()))
}

func targetParams(r *http.Request) (readiness.Target, error) {
	goal := cmp.Or(api.Goal(r.URL.Query().Get("goal")), api.GoalHealthy)
	if !slices.Contains(api.Goals(), goal) {
		return readiness.Target{}, invalid("goal: %q is not one of %v", goal, api.Goals())
	}
	return readiness.Target{Goal: goal, Services: servicesParam(r), AllowIdle: flag(r, "allowIdle")}, nil
}

// errNotReady is the cause of a wait's timeout.
var errNotReady = errors.New("not ready")

// waitStack streams the progress of a rollout and then its result.
func waitStack(w http.ResponseWriter, r *http.Request, self *client.Client) error {
	ctx := r.Context()
	if text := r.URL.Query().Get("timeout"); text != "" {
		limit, err := time.ParseDuration(text)
		if err != nil || limit <= 0 {
			return invalid("timeout: %q is not a duration such as 90s", text)
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, fmt.Errorf("%w after %s", errNotReady, limit))
		defer cancel()
	}
	opt, err := waitOptions(r, self)
	if err != nil {
		return err
	}
	out := &jsonStream{w: w}
	out.begin()
	opt.OnProgress = func(progress api.Readiness) { out.notify(progress) }
	if err = rollout.Wait(ctx, self, opt); err == nil {
		err = out.send(api.WaitEnd{Result: api.WaitReady})
	}
	return out.finish(r.Context(), err, waitFailure)
}

func waitOptions(r *http.Request, self *client.Client) (opt rollout.Options, err error) {
	opt.Stack, opt.AwaitRemoval = r.PathValue("name"), true
	if opt.Target, err = targetParams(r); err != nil {
		return opt, err
	}
	revision := r.URL.Query().Get("revision")
	if revision != "" && revision != "any" {
		if opt.Revision, err = strconv.ParseUint(revision, 10, 64); err != nil {
			return opt, invalid("revision: %q is neither a number nor any", revision)
		}
	}
	st, err := stackWith(r, self, opt.Services)
	if err != nil && opt.Goal == api.GoalGone && statusOf(keepStatus(err)) == http.StatusNotFound {
		return opt, nil // the removal may have finished before this request
	}
	if err != nil || revision == "any" || !opt.Goal.Deploys() {
		return opt, err
	}
	opt.Revision = cmp.Or(opt.Revision, st.Revision)
	opt.Updates, err = revisionUpdates(r, self, st, opt.Revision)
	return opt, err
}

// revisionUpdates returns the updates that a revision has started. Revision 0
// stands for a stack without a history, or a leader too old to name the revision.
func revisionUpdates(r *http.Request, self *client.Client, st api.StackStatus, number uint64) (readiness.Updates, error) {
	if number == 0 {
		return nil, nil
	}
	history, err := self.History(r.Context(), r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	for _, rev := range history {
		if rev.Number == number {
			return readiness.UpdatesOf(rev.Changes, st.Stack), nil
		}
	}
	return nil, notFound("stack %s has no revision %d", r.PathValue("name"), number)
}

// waitFailure returns the last line of a wait that ended with err.
func waitFailure(err error) any {
	end := api.WaitEnd{Result: api.WaitUnknown, Failed: wordsOf(err)}
	var failed *rollout.FailedError
	var superseded *rollout.SupersededError
	switch {
	case errors.As(err, &failed):
		end.Result, end.Service, end.Output = api.WaitFailed, failed.Service, failed.Output.Lines
	case errors.As(err, &superseded):
		end.Result = api.WaitSuperseded
	case errors.Is(err, errNotReady):
		end.Result = api.WaitTimeout
	}
	return end
}
