package deploy

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// record stores a plan as one command, sets its Revision and returns the index to
// wait for. A dry run builds the command too, because that can fail, for example
// when no subnet is free.
func (d *Deployer) record(ctx context.Context, snap *state.Snapshot, r resolved, p *plan.Plan) (uint64, error) {
	changes, err := d.command(snap, r, p, wallclock.Now().UnixNano())
	if err != nil || r.DryRun {
		return 0, err
	}
	index, err := d.cfg.Writer.Propose(ctx, changes)
	if err != nil {
		return 0, err
	}
	name, after := p.Stack.Name, d.cfg.Store.Snapshot()
	if last := after.LastRevision(name); last != nil {
		p.Revision = last.Number
	}
	if rec := after.Stack(name); rec != nil {
		index = min(index, rec.Index) // a watch of this stack never sees the indexes of other stacks
	}
	d.cfg.Log.Info("stack applied", "stack", name, "steps", len(p.Steps), "index", index)
	return index, nil
}

// command translates a plan into changes. It adds a step to p for each service of
// another stack that gets a new secret or config from this one.
func (d *Deployer) command(snap *state.Snapshot, r resolved, p *plan.Plan, now int64) ([]state.Change, error) {
	old := snap.Stack(p.Stack.Name)
	logins, err := d.sealLogins(old, r, p.Stack)
	if err != nil {
		return nil, err
	}
	if len(p.Steps) == 0 && old != nil && !old.Removing {
		return loginChange(old, logins), nil
	}
	networks, err := d.networkChanges(snap, p, now)
	if err != nil {
		return nil, err
	}
	files, changed, err := d.cfg.Vault.Store(snap, p.Stack)
	if err != nil {
		return nil, err
	}
	consumers, steps := consumerChanges(snap, p.Stack.Name, changed)
	p.Steps = append(p.Steps, steps...)
	revision, err := revisionChanges(snap, r, p, now)
	if err != nil {
		return nil, err
	}
	services := serviceChanges(snap, p, r.Options, now)
	return slices.Concat(stackChange(old, p.Stack, logins, now), networks, files, consumers, services, revision, r.newSumKey), nil
}

// stackChange stores the stack's own record. Services and contents have their own.
func stackChange(old *state.Stack, s stack.Stack, logins []byte, now int64) []state.Change {
	s.Services, s.Disabled = nil, nil
	rec := &state.Stack{Name: s.Name, Spec: withoutContents(s), Logins: logins, Created: now, Updated: now}
	if old != nil {
		rec.Created = old.Created
	}
	return []state.Change{{Stack: rec}}
}

func withoutContents(s stack.Stack) stack.Stack {
	return vault.EditFiles(s, func(_ string, v *stack.Secret) { v.Data = nil })
}

// sealLogins seals the credentials that s needs. It returns the stored bytes if the
// credentials are unchanged, because sealing them again would yield other bytes.
func (d *Deployer) sealLogins(old *state.Stack, r resolved, s stack.Stack) ([]byte, error) {
	logins := r.loginsFor(s)
	if len(logins) > 0 && maps.Equal(logins, r.storedLogins) {
		return old.Logins, nil
	}
	return d.cfg.Vault.SealLogins(s.Name, logins)
}

// loginChange stores new credentials for a stack that is otherwise unchanged.
func loginChange(old *state.Stack, logins []byte) []state.Change {
	if bytes.Equal(logins, old.Logins) {
		return nil
	}
	rec := *old
	rec.Logins = logins
	return []state.Change{{Stack: &rec}}
}

// revisionChanges appends the plan to the stack's history and ends the previous revision.
func revisionChanges(snap *state.Snapshot, r resolved, p *plan.Plan, now int64) ([]state.Change, error) {
	if !slices.ContainsFunc(p.Steps, func(s plan.Step) bool { return s.Action != plan.Start && s.Action != plan.Restart }) {
		return nil, nil // the definition is unchanged
	}
	if r.Options.OneOff != "" && !slices.ContainsFunc(p.Steps, func(s plan.Step) bool { return s.Kind == plan.Service }) {
		return nil, nil // a network for a one-off container is no target for a rollback
	}
	definition, err := view.Pack(withoutContents(p.Stack))
	if err != nil {
		return nil, fmt.Errorf("history: %w", err)
	}
	rev := &state.Revision{Stack: p.Stack.Name, Number: 1, Time: now, Node: r.Node, Back: r.rollbackTo, Changes: p.Steps, Definition: definition}
	for _, f := range vault.Files(p.Stack) {
		rev.Files = append(rev.Files, f.Spec.Sum)
	}
	var changes []state.Change
	if last := snap.LastRevision(rev.Stack); last != nil {
		rev.Number, changes = last.Number+1, supersede(snap, last, now)
	}
	return append(changes, state.Change{Revision: rev}), nil
}

// supersede ends an open revision. One that has just finished gets its real outcome.
func supersede(snap *state.Snapshot, rev *state.Revision, now int64) []state.Change {
	if rev.Outcome != "" {
		return nil
	}
	end := &state.OutcomeChange{Stack: rev.Stack, Number: rev.Number, Outcome: state.Overtaken}
	if s := snap.Stack(rev.Stack); s != nil {
		result, message, over := view.Progress(snap, s, rev, time.Unix(0, now))
		end.Message = message
		if over {
			end.Outcome = state.Outcome(result)
		}
	}
	return []state.Change{{Outcome: end}}
}
