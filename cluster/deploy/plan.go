package deploy

import (
	"cmp"
	"fmt"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// plan compares the resolved stack with the stored one, and refuses changes that
// the cluster cannot carry out. These checks follow the comparison because they
// apply only to what changes: a service that already runs is never refused.
func (d *Deployer) plan(snap *state.Snapshot, r resolved) (*plan.Plan, error) {
	volumes, err := d.volumeNames(snap)
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	p := plan.Diff(r.Stack, existing(snap, r.Stack.Name, volumes), r.Options)
	p.Notes = append(p.Notes, r.notes...)
	if err := p.Err(); err != nil {
		return p, fmt.Errorf("%w: %w", runtime.ErrConflict, err)
	}
	return p, cmp.Or(
		checkCapacity(snap, p.Stack.Name, p.Stack.Services),
		checkHost(snap, p, r.Found),
		checkPorts(snap, p),
	)
}

// existing collects what plan.Diff needs to know about the stored stack.
func existing(snap *state.Snapshot, name string, volumes map[string]bool) plan.Snapshot {
	have := plan.Snapshot{Networks: map[string]bool{"host": true, "none": true}, Volumes: volumes, NoHold: snap.Format() < 2}
	for _, t := range snap.Tasks(name) {
		have.Tasks = append(have.Tasks, *t)
	}
	for _, n := range snap.Networks() {
		have.Networks[n.Name] = true
	}
	rec := snap.Stack(name)
	if rec == nil {
		return have
	}
	old := vault.WithStoredSums(snap, view.Definition(snap, rec))
	have.Stack, have.Desired, have.Kept = &old, map[string]stack.Desired{}, map[string]int{}
	for _, sv := range snap.Services(name) {
		if sv.Removing {
			delete(old.Services, sv.Name)
			continue
		}
		have.Desired[sv.Name], have.Kept[sv.Name] = sv.Desired, keptTasks(snap, sv)
	}
	return have
}

// keptTasks counts the tasks that --no-recreate left at an older version.
func keptTasks(snap *state.Snapshot, sv *state.Service) (n int) {
	if !sv.Update.Held() {
		return 0
	}
	for _, t := range snap.ServiceTasks(sv.Stack, sv.Name) {
		if t.Version != sv.Version && t.Desired != stack.DesiredRemove {
			n++
		}
	}
	return n
}

// volumeNames returns the volumes of all nodes, or nil if those of any node are unknown.
func (d *Deployer) volumeNames(snap *state.Snapshot) (map[string]bool, error) {
	if d.cfg.Volumes == nil {
		return nil, nil
	}
	names, err := d.cfg.Volumes.VolumeNames()
	if err != nil {
		return nil, err
	}
	for _, v := range snap.Volumes() {
		names[v.Name] = true
	}
	for _, n := range snap.Nodes() {
		if n.ID == d.cfg.Node {
			continue
		}
		if n.Down || d.cfg.Inventory == nil {
			return nil, nil
		}
		_, volumes, version := d.cfg.Inventory.Inventory(n.ID)
		if version == 0 {
			return nil, nil
		}
		for _, name := range volumes {
			names[name] = true
		}
	}
	return names, nil
}
