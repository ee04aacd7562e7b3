package deploy

import (
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// serviceChanges stores and removes the services of a plan.
func serviceChanges(snap *state.Snapshot, p *plan.Plan, opt plan.Options, now int64) (changes []state.Change) {
	for _, name := range p.Stack.ServiceNames() {
		changes = append(changes, storeService(snap, p, opt, name, now)...)
	}
	for _, step := range p.Steps {
		if step.Kind == plan.Service && step.Action == plan.Remove {
			changes = append(changes, removeService(snap.Service(p.Stack.Name, step.Name), false, opt.Grace)...)
		}
	}
	return changes
}

// storeService stores one service and starts its tasks, as its step requires.
func storeService(snap *state.Snapshot, p *plan.Plan, opt plan.Options, name string, now int64) []state.Change {
	step, ok := p.Step(plan.Service, name)
	old := snap.Service(p.Stack.Name, name)
	if !ok && old != nil && !old.Removing {
		return nil
	}
	c := state.ServiceChange{Service: state.Service{
		Stack: p.Stack.Name, Name: name, Hash: p.Stack.ServiceHash(name), Desired: stack.DesiredRun, Grace: opt.Grace,
	}}
	c.Hold = step.Hold
	c.NewVersion = old == nil || step.Action == plan.Recreate && !step.Resume || step.Hold || step.Action == plan.Create && old.Hash != c.Hash
	var given *stack.Service // the spec of the containers that stay
	if !c.NewVersion {
		given = &old.Spec
	}
	c.Spec = pinFiles(p.Stack.Services[name], p.Stack, given)
	if opt.NoStart && (c.NewVersion || old.Desired != stack.DesiredRun) {
		c.Desired = stack.DesiredCreate
	}
	changes := []state.Change{{Service: &c}}
	if step.Resume {
		u := *old.Update
		u.State, u.Started, u.Completed = stack.Updating, now, 0
		changes = append(changes, state.Change{Rollout: &state.UpdateChange{Stack: old.Stack, Name: name, Version: old.Version, Update: &u}})
	}
	if c.NewVersion || c.Desired != stack.DesiredRun {
		return changes
	}
	for _, t := range snap.ServiceTasks(p.Stack.Name, name) {
		if step.Action == plan.Restart || t.Status.State == stack.TaskFailed || t.Desired == stack.DesiredStop || t.Status.StoppedByHand() {
			changes = append(changes, requestStart(t)...)
		}
	}
	return changes
}

// pinFiles pins a service's secrets and configs to their versions in s. If old is
// not nil, it keeps the versions that old has.
func pinFiles(sv stack.Service, s stack.Stack, old *stack.Service) stack.Service {
	sv = sv.Clone()
	c, had := &sv.Container, stack.ContainerSpec{}
	if old != nil {
		had = old.Container
	}
	pinRefs := func(refs, had []stack.FileRef, now func(key string) stack.Secret) {
		for i := range refs {
			r := &refs[i]
			r.Data, r.Name, r.Sum = nil, "", ""
			if old == nil {
				v := now(r.Source)
				r.Name, r.Sum = v.Name, v.Sum
			}
			for _, h := range had {
				if h.Source == r.Source {
					r.Name, r.Sum = h.Name, h.Sum
				}
			}
		}
	}
	pinRefs(c.Secrets, had.Secrets, func(key string) stack.Secret { return s.Secrets[key] })
	pinRefs(c.Configs, had.Configs, func(key string) stack.Secret { return stack.Secret(s.Configs[key]) })
	return sv
}

// requestStart asks for a task to be started or restarted. The leader's loop passes
// the request on once the task's dependencies are ready.
//
// A task that was never placed because a dependency failed becomes pending at once.
// Otherwise a client could mistake the old failure for a new one.
func requestStart(t *stack.Task) []state.Change {
	if t.Desired == stack.DesiredRemove {
		return nil
	}
	c := *t
	if t.Node == "" {
		if t.Status.State != stack.TaskFailed {
			return nil
		}
		c.Status = stack.TaskStatus{State: stack.TaskPending}
		return []state.Change{{Update: &c}}
	}
	c.Wanted = max(t.Wanted, t.Restarts, t.Status.Restarts) + 1
	return []state.Change{{Update: &c}}
}

func removeService(sv *state.Service, volumes bool, grace *time.Duration) []state.Change {
	if sv == nil {
		return nil
	}
	c := state.ServiceChange{Service: *sv}
	c.Removing, c.RemoveVolumes, c.Grace = true, volumes, grace
	return []state.Change{{Service: &c}}
}

// consumerChanges creates a new version of each service in another stack that uses
// one of the owner's changed files as an external secret or config.
func consumerChanges(snap *state.Snapshot, owner string, changed []vault.File) (changes []state.Change, steps []plan.Step) {
	if len(changed) == 0 {
		return nil, nil
	}
	for _, rec := range snap.Stacks() {
		if rec.Name == owner || rec.Removing {
			continue
		}
		for _, sv := range snap.Services(rec.Name) {
			if c, cause := consumerChange(snap, rec, sv, changed); c != nil {
				changes = append(changes, state.Change{Service: c})
				steps = append(steps, plan.Step{Action: plan.Recreate, Kind: plan.Service, Name: rec.Name + "/" + sv.Name,
					Cause: cause, From: sv.Spec.Replicas, To: sv.Spec.Replicas})
			}
		}
	}
	return changes, steps
}

func consumerChange(snap *state.Snapshot, rec *state.Stack, sv *state.Service, changed []vault.File) (c *state.ServiceChange, cause string) {
	if sv.Removing {
		return nil, ""
	}
	spec := sv.Spec.Clone()
	for _, f := range changed {
		refs, name := spec.Container.Secrets, func(key string) stack.Secret { return rec.Spec.Secrets[key] }
		if f.Kind == vault.Config {
			refs, name = spec.Container.Configs, func(key string) stack.Secret { return stack.Secret(rec.Spec.Configs[key]) }
		}
		for i := range refs {
			if v := name(refs[i].Source); v.External && v.Name == f.Spec.Name && refs[i].Sum != f.Spec.Sum {
				refs[i].Name, refs[i].Sum = f.Spec.Name, f.Spec.Sum
				cause = f.Kind + " " + refs[i].Source + " changed"
			}
		}
	}
	if cause == "" {
		return nil, ""
	}
	whole := view.Definition(snap, rec)
	whole.Services[sv.Name] = spec
	for _, f := range changed {
		whole = vault.EditFiles(whole, func(kind string, v *stack.Secret) {
			if kind == f.Kind && v.Name == f.Spec.Name {
				v.Sum = f.Spec.Sum
			}
		})
	}
	c = &state.ServiceChange{Service: *sv, NewVersion: true}
	c.Spec, c.Hash = spec, whole.ServiceHash(sv.Name)
	return c, cause
}
