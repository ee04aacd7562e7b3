package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Scale sets the replica counts of services.
func (d *Deployer) Scale(ctx context.Context, stackName string, counts map[string]int) error {
	if err := d.cfg.Writer.Lock(ctx); err != nil {
		return fmt.Errorf("scale stack %s: %w", stackName, err)
	}
	defer d.cfg.Writer.Unlock()
	snap := d.cfg.Store.Snapshot()
	chosen, err := choose(snap, stackName, slices.Sorted(maps.Keys(counts)))
	if err != nil || len(counts) == 0 {
		return err
	}
	var changes []state.Change
	for _, sv := range chosen {
		n := counts[sv.Name]
		if err := checkScale(sv, n); err != nil {
			return fmt.Errorf("scale %s: %w: %w", sv.Name, err, runtime.ErrInvalid)
		}
		c := state.ServiceChange{Service: *sv}
		c.Spec.Replicas = n
		changes = append(changes, state.Change{Service: &c})
	}
	wanted := map[string]stack.Service{}
	for _, sv := range snap.Services(stackName) {
		if _, scaled := counts[sv.Name]; !sv.Removing && !scaled {
			wanted[sv.Name] = sv.Spec
		}
	}
	for _, c := range changes {
		wanted[c.Service.Name] = c.Service.Spec
	}
	if err := checkCapacity(snap, stackName, wanted); err != nil {
		return fmt.Errorf("stack %s: %w", stackName, err)
	}
	_, err = d.cfg.Writer.Propose(ctx, changes)
	return err
}

func checkScale(sv *state.Service, n int) error {
	switch {
	case stack.CheckReplicas(n) != "":
		return errors.New(stack.CheckReplicas(n))
	case sv.Spec.Mode == stack.Global || sv.Spec.Mode == stack.GlobalJob:
		return errors.New("a global service has one task on each node")
	case n > 1 && sv.Spec.ContainerName != "":
		return fmt.Errorf("only one container can be named %s", sv.Spec.ContainerName)
	}
	return nil
}
