package deploy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/runtime"
)

// RemoveOptions are the options of RemoveStack.
type RemoveOptions struct {
	Volumes  bool           // also remove anonymous volumes
	Services []string       // only these; the stack stays. Empty: all of the stack
	Grace    *time.Duration // between stop signal and kill; nil: the specs' own
}

// RemoveStack marks a stack, or some of its services, for removal. The leader's loop
// removes the containers in reverse dependency order, and then the networks, secrets
// and configs. A network that others use is left behind; calling RemoveStack again
// removes it once it is unused.
func (d *Deployer) RemoveStack(ctx context.Context, name string, opt RemoveOptions) error {
	if err := d.cfg.Writer.Lock(ctx); err != nil {
		return fmt.Errorf("remove stack %s: %w", name, err)
	}
	defer d.cfg.Writer.Unlock()
	snap := d.cfg.Store.Snapshot()
	if snap.Stack(name) == nil && len(opt.Services) == 0 {
		return d.removeLeftovers(ctx, snap, name)
	}
	chosen, err := choose(snap, name, opt.Services)
	if err != nil {
		return err
	}
	var changes []state.Change
	if len(opt.Services) == 0 {
		if err := vault.CheckUnshared(snap, name); err != nil {
			return fmt.Errorf("remove stack %s: %w", name, err)
		}
		rec := *snap.Stack(name)
		rec.Removing, rec.RemoveVolumes = true, opt.Volumes
		changes = append(changes, state.Change{Stack: &rec})
	}
	for _, sv := range chosen {
		changes = append(changes, removeService(sv, opt.Volumes, opt.Grace)...)
	}
	if _, err := d.cfg.Writer.Propose(ctx, changes); err != nil {
		return fmt.Errorf("remove stack %s: %w", name, err)
	}
	d.cfg.Log.Info("stack is to go", "stack", name, "services", len(chosen), "volumes", opt.Volumes)
	return nil
}

// removeLeftovers removes the unused networks that a removed stack left behind. The
// error names the users of the others.
func (d *Deployer) removeLeftovers(ctx context.Context, snap *state.Snapshot, stackName string) error {
	var changes []state.Change
	var held []error
	for _, n := range snap.StackNetworks(stackName) {
		if err := CheckNetworkUnused(snap, n.Name); err != nil {
			held = append(held, err)
			continue
		}
		changes = append(changes, state.Change{Delete: &state.Key{Table: state.TableNetwork, Name: n.Name}})
	}
	if len(changes)+len(held) == 0 {
		return fmt.Errorf("stack %s: %w", stackName, runtime.ErrNotFound)
	}
	if len(changes) > 0 {
		if _, err := d.cfg.Writer.Propose(ctx, changes); err != nil {
			return err
		}
	}
	return errors.Join(held...)
}
