package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/cluster/allocate"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// networkChanges creates, replaces and updates the networks of a plan. The leader's
// loop removes those that the stack dropped, because containers may still use them.
func (d *Deployer) networkChanges(snap *state.Snapshot, p *plan.Plan, now int64) ([]state.Change, error) {
	s, used := p.Stack, allocate.Used(snap)
	var changes []state.Change
	keep := map[string]bool{}
	for _, want := range s.Networks {
		keep[want.Name] = !want.External
	}
	if err := checkDropped(snap, s.Name, keep); err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(s.Networks)) {
		want := s.Networks[key]
		if want.External {
			continue
		}
		want.Key, want.Stack = key, s.Name
		_, remade := p.Step(plan.Network, key, plan.Recreate)
		rec, err := d.networkChange(snap, want, used, remade, now)
		if err != nil {
			return nil, err
		}
		if rec == nil {
			continue
		}
		changes = append(changes, state.Change{Network: rec})
		used = append(used, rec.Network)
		if rec.Next != nil {
			used = append(used, *rec.Next)
		}
	}
	return changes, nil
}

// networkChange returns the record to store for one network, or nil if it is up to date.
func (d *Deployer) networkChange(snap *state.Snapshot, want stack.Network, used []stack.Network, remade bool, now int64) (*state.Network, error) {
	old := snap.Network(want.Name)
	if old != nil && old.Name != want.Name { // found by ID
		old = nil
	}
	left := snap.Stack(want.Stack) == nil // a removed stack left the network behind
	switch {
	case old == nil:
		return d.cfg.Networks.Network(snap, want, used, now)
	case old.Network.Stack != want.Stack:
		return nil, fmt.Errorf("network %s exists and is not of this stack; declare it `external: true` to use it, or choose another name: %w", want.Name, runtime.ErrConflict)
	case remade, left && plan.Remade(old.Asked, want):
		if err := checkReplaceable(snap, want.Name, want.Stack); err != nil {
			return nil, err
		}
		next, err := d.cfg.Networks.Replacement(snap, want, used, now)
		if err != nil || left {
			return next, err
		}
		rec := *old
		rec.Asked, rec.Next = want, &next.Network
		return &rec, nil
	case old.Attachable == want.Attachable && maps.Equal(old.Labels, want.Labels) && maps.EqualFunc(old.Forward, want.Forward, slices.Equal[[]string]):
		return nil, nil
	}
	rec := *old
	rec.Attachable, rec.Labels, rec.Forward, rec.Asked = want.Attachable, want.Labels, want.Forward, want
	return &rec, nil
}

// checkDropped refuses to drop a network that another stack uses. keep holds the names
// of the networks that stay. RemoveStack, in contrast, leaves such a network behind.
func checkDropped(snap *state.Snapshot, stackName string, keep map[string]bool) error {
	for _, n := range snap.StackNetworks(stackName) {
		if keep[n.Name] {
			continue
		}
		if user := externalUser(snap, n.Name); user != "" {
			return fmt.Errorf("network %s is used by stack %s, which must be taken down first: %w", n.Name, user, runtime.ErrConflict)
		}
	}
	return nil
}

// checkReplaceable refuses to replace a network that has endpoints from outside its
// stack, because they would stay in the old network.
func checkReplaceable(snap *state.Snapshot, network, stackName string) error {
	who := snap.GuestNames(network, stackName)
	if len(who) == 0 {
		return nil
	}
	return fmt.Errorf("network %s is to be made again, as its definition has changed, and has others in it: %s; take them out first (docker network disconnect, dhow down): %w",
		network, abbreviate(who), runtime.ErrConflict)
}

// CheckNetworkUnused returns an error that names who still uses a network.
func CheckNetworkUnused(snap *state.Snapshot, network string) error {
	if user := externalUser(snap, network); user != "" {
		return fmt.Errorf("network %s is used by stack %s: %w", network, user, runtime.ErrConflict)
	}
	if who := snap.GuestNames(network, ""); len(who) > 0 {
		return fmt.Errorf("network %s has active endpoints: %s: %w", network, abbreviate(who), runtime.ErrConflict)
	}
	return nil
}

// externalUser returns a stack that uses the network as an external one, or "".
func externalUser(snap *state.Snapshot, network string) string {
	for _, name := range snap.Borrowers(network) {
		return name
	}
	return ""
}

// abbreviate lists the first five names and counts the rest.
func abbreviate(who []string) string {
	if n := len(who); n > 5 {
		who = append(who[:5], fmt.Sprintf("%d more", n-5))
	}
	return strings.Join(who, ", ")
}
