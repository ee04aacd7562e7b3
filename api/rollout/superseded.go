package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/stack/plan"
)

// SupersededError says that another request changed the stack during a wait, so
// the stack no longer converges on the state that the caller asked for.
type SupersededError struct {
	Revision uint64 // the revision that did it; 0: the whole stack was removed or recreated
	message  string
}

func (e *SupersededError) Error() string { return e.message }

func (w *waiter) superseded(how string) error {
	return &SupersededError{message: fmt.Sprintf("stack %s was %s meanwhile", w.Stack, how)}
}

// checkSuperseded returns an error if st shows a request that overrides the awaited one.
func (w *waiter) checkSuperseded(ctx context.Context, st api.StackStatus) error {
	switch {
	case w.StackGone() && !st.Removing && (w.removing || !w.AwaitRemoval):
		return w.superseded("brought up again")
	case !w.Goal.Deploys():
		return nil
	case st.Removing:
		return w.superseded("taken down")
	case w.Revision == 0 || st.Revision == 0 || st.Revision == w.Revision:
		return nil
	}
	err := w.advance(ctx, st.Revision)
	if !w.KeepGoing {
		return err
	}
	// The result does not depend on the history here, so it may be unreadable.
	if by, ok := errors.AsType[*SupersededError](err); ok && w.OnSuperseded != nil {
		w.OnSuperseded(by)
	}
	return nil
}

// advance moves the wait to a new revision. It returns an error if a revision on
// the way changes the tasks of a service of the target.
func (w *waiter) advance(ctx context.Context, to uint64) error {
	from := w.Revision
	w.Revision = to
	if to < from { // the numbers start again in a new stack
		return w.superseded("taken down and brought up again")
	}
	history, err := w.daemon.History(ctx, w.Stack)
	if err != nil {
		return err
	}
	for _, r := range slices.Backward(history) { // oldest first
		if r.Number <= from || r.Number > to { // the watch has yet to deliver the later ones
			continue
		}
		for _, step := range r.Changes {
			if step.Kind == plan.Service && step.Action != plan.Update && w.Covers(step.Name) {
				return &SupersededError{r.Number, fmt.Sprintf("superseded by revision %d of stack %s, which changes %s", r.Number, w.Stack, step.Name)}
			}
		}
	}
	return nil
}
