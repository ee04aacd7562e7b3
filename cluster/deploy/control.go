package deploy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// ControlOptions are the options of Control.
type ControlOptions struct {
	Volumes  bool           // ActionRemove also removes anonymous volumes
	Services []string       // empty: all of the stack
	Grace    *time.Duration // between stop signal and kill; nil: the specs' own
}

// Control applies an action to services of a stack.
func (d *Deployer) Control(ctx context.Context, stackName string, act stack.Action, opt ControlOptions) error {
	if err := d.cfg.Writer.Lock(ctx); err != nil {
		return fmt.Errorf("%s stack %s: %w", act, stackName, err)
	}
	defer d.cfg.Writer.Unlock()
	snap := d.cfg.Store.Snapshot()
	chosen, err := choose(snap, stackName, opt.Services)
	if err != nil {
		return err
	}
	c := controller{snap: snap, stack: stackName, grace: opt.Grace, volumes: opt.Volumes, done: map[string]bool{}}
	for _, sv := range chosen {
		if err := c.do(sv, act); err != nil {
			return err
		}
	}
	if _, err := d.cfg.Writer.Propose(ctx, c.changes); err != nil {
		return fmt.Errorf("%s stack %s: %w", act, stackName, err)
	}
	d.cfg.Log.Info("services controlled", "stack", stackName, "action", act, "services", opt.Services)
	return nil
}

// choose returns the named services of a stack, or all of them if names is empty.
func choose(snap *state.Snapshot, stackName string, names []string) ([]*state.Service, error) {
	if snap.Stack(stackName) == nil {
		return nil, fmt.Errorf("stack %s: %w", stackName, runtime.ErrNotFound)
	}
	if len(names) == 0 {
		return snap.Services(stackName), nil
	}
	var out []*state.Service
	for _, name := range names {
		sv := snap.Service(stackName, name)
		if sv == nil {
			return nil, fmt.Errorf("stack %s: no service %s: %w", stackName, name, runtime.ErrNotFound)
		}
		if !slices.Contains(out, sv) {
			out = append(out, sv)
		}
	}
	return out, nil
}

// controller collects the changes of one call to Control.
type controller struct {
	snap    *state.Snapshot
	stack   string
	grace   *time.Duration
	volumes bool
	done    map[string]bool // services
	changes []state.Change
}

func (c *controller) do(sv *state.Service, act stack.Action) error {
	if sv.Removing {
		return nil
	}
	switch act {
	case stack.ActionStart:
		c.start(sv, true)
	case stack.ActionStop:
		c.setDesired(sv, stack.DesiredStop)
	case stack.ActionRestart:
		c.restart(sv)
	case stack.ActionPause:
		if sv.Desired == stack.DesiredRun {
			c.setDesired(sv, stack.DesiredPause)
		}
	case stack.ActionUnpause:
		if sv.Desired == stack.DesiredPause {
			c.setDesired(sv, stack.DesiredRun)
		}
	case stack.ActionRemove:
		if !c.anyUp(sv) {
			c.setDesired(sv, stack.DesiredRemove)
		}
	default:
		return fmt.Errorf("action %q is not known: %w", act, runtime.ErrInvalid)
	}
	return nil
}

func (c *controller) setDesired(sv *state.Service, d stack.Desired) {
	if sv.Desired == d && samePointee(sv.Grace, c.grace) {
		return
	}
	change := state.ServiceChange{Service: *sv}
	change.Desired, change.Grace = d, c.grace
	change.RemoveVolumes = c.volumes && d == stack.DesiredRemove
	c.changes = append(c.changes, state.Change{Service: &change})
}

// start starts a service and its dependencies. A one-shot service that has ended runs
// again only if the user named it.
func (c *controller) start(sv *state.Service, named bool) {
	if c.done[sv.Name] {
		return
	}
	c.done[sv.Name] = true
	for _, need := range sv.Spec.Needs() {
		if other := c.snap.Service(c.stack, need); other != nil && !other.Removing && other.Desired != stack.DesiredRun {
			c.start(other, false)
		}
	}
	c.setDesired(sv, stack.DesiredRun)
	for _, t := range c.snap.ServiceTasks(c.stack, sv.Name) {
		ended := t.Status.State == stack.TaskCompleted || t.Status.State == stack.TaskFailed
		if t.Desired == stack.DesiredStop && (named || t.Status.State != stack.TaskCompleted) || named && ended || t.Status.StoppedByHand() {
			c.changes = append(c.changes, requestStart(t)...)
		}
	}
}

// restart restarts a service and then the dependents that ask for it.
func (c *controller) restart(sv *state.Service) {
	if c.done[sv.Name] {
		return
	}
	c.done[sv.Name] = true
	c.setDesired(sv, stack.DesiredRun)
	for _, t := range c.snap.ServiceTasks(c.stack, sv.Name) {
		c.changes = append(c.changes, requestStart(t)...)
	}
	for _, other := range c.snap.Services(c.stack) {
		for _, d := range other.Spec.DependsOn {
			if d.Service == sv.Name && d.Restart && other.Desired == stack.DesiredRun && !other.Removing {
				c.restart(other)
			}
		}
	}
}

func samePointee[T comparable](a, b *T) bool {
	return a == b || a != nil && b != nil && *a == *b
}

func (c *controller) anyUp(sv *state.Service) bool {
	return slices.ContainsFunc(c.snap.ServiceTasks(c.stack, sv.Name), func(t *stack.Task) bool {
		s := t.Status
		return t.Node != "" && s.State < stack.TaskCompleted && !(s.State == stack.TaskReady && (s.Followed == stack.DesiredStop || s.Followed == stack.DesiredCreate || t.Status.StoppedByHand()))
	})
}
