package deploy

import (
	"context"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack/plan"
)

// RollbackOptions are the options of Rollback.
type RollbackOptions struct {
	To     uint64 // revision
	DryRun bool   // only the plan
	Node   string // host name of the node that was asked
	Grace  *time.Duration
}

// Rollback deploys an earlier revision of a stack as a new one, with the images,
// secrets and configs that it had. Its results are those of Deploy.
func (d *Deployer) Rollback(ctx context.Context, name string, opt RollbackOptions) (_ *plan.Plan, index uint64, err error) {
	defer wrap(&err, name)
	return d.commit(ctx, func(snap *state.Snapshot) (resolved, error) {
		return d.resolveRevision(snap, name, opt)
	})
}

// resolveRevision loads a revision, which was checked and resolved when it was stored.
// External secrets and configs keep their current content, because others own them.
func (d *Deployer) resolveRevision(snap *state.Snapshot, name string, opt RollbackOptions) (resolved, error) {
	if snap.Stack(name) == nil {
		return resolved{}, runtime.ErrNotFound
	}
	rev := snap.Revision(name, opt.To)
	if rev == nil {
		return resolved{}, fmt.Errorf("revision %d is not kept; `dhow history` lists those that are: %w", opt.To, runtime.ErrNotFound)
	}
	s, err := view.Unpack(rev.Definition)
	if err != nil {
		return resolved{}, fmt.Errorf("revision %d: %w", rev.Number, err)
	}
	req := Request{Stack: vault.WithExternalSums(snap, s), Options: plan.Options{RemoveOrphans: true, Grace: opt.Grace}, DryRun: opt.DryRun, Node: opt.Node}
	if s.Home == d.cfg.Node {
		req.Found = CheckLocal(s, d.cfg.Host)
	}
	return resolved{Request: req, storedLogins: d.storedLogins(snap, name), rollbackTo: rev.Number}, nil
}
