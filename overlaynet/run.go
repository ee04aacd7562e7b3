package overlaynet

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/overlaynet/datapath"
	"github.com/dhow-project/dhow/overlaynet/hostport"
)

const (
	repairInterval = time.Minute
	repairRetry    = time.Second
	repairDelay    = 20 * time.Millisecond // damage comes in bursts

	// repairRest is the pause after a repair, as a multiple of its duration.
	// Other programs may change the ruleset all the time.
	repairRest = 4
)

// The background activities, as Problems names them.
const (
	activityRound  = "network"
	activityRepair = "look at the whole network"
	activityReap   = "connections to containers that are gone"
)

// Run keeps the node in its desired state until ctx ends. It follows the Source
// at once. It repairs the kernel's state when a driver reports damage, and once
// a minute. Containers keep their network when Run returns.
func (m *Manager) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.opt.Links.Run(ctx, m.damaged.fire) })
	g.Go(func() error { return m.opt.Rules.Run(ctx, m.damaged.fire) })
	g.Go(func() error { return m.reaper.Run(ctx, func(err error) { m.report(ctx, activityReap, err) }) })
	g.Go(func() error { return m.announcer.run(ctx) })
	g.Go(func() error { return m.follow(ctx) })
	return g.Wait()
}

// follow keeps rounds and repairs apart. The Source changes with every report
// about a task, and a repair costs time for every container.
func (m *Manager) follow(ctx context.Context) error {
	var took time.Duration // by the last repair
	var repairErr error    // of the last repair
	due := time.Now()      // of the next repair
	repairWithin := func(d time.Duration) {
		if d < time.Until(due) {
			due = time.Now().Add(d)
		}
	}
	finish := func(activity string, err error) {
		m.report(ctx, activity, err)
		if err != nil {
			repairWithin(repairRetry)
		}
	}
	for changed := m.opt.Source.Changed(); ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-changed:
			changed = m.opt.Source.Changed() // before the round, so that no change is missed
			finish(activityRound, m.round(ctx))
		case <-m.reg.wake:
			finish(activityRound, m.round(ctx))
		case <-m.damaged:
			repairWithin(max(repairDelay, repairRest*took))
		case <-m.failed:
			if repairErr == nil { // otherwise a retry is scheduled, and the failure may be the repair's own
				repairWithin(max(repairDelay, repairRest*took))
			}
		case start := <-time.After(time.Until(due)):
			repairErr = m.repair(ctx)
			took, due = time.Since(start), time.Now().Add(repairInterval)
			finish(activityRepair, repairErr)
			if repairErr == nil {
				finish(activityRound, nil) // a repair includes the work of a round
			}
		}
	}
	return ctx.Err()
}

func (m *Manager) report(ctx context.Context, activity string, err error) {
	m.failures.record(activity, err)
	if err != nil && ctx.Err() == nil {
		m.opt.Log.Error("network is not as it should be; trying again", "activity", activity, "error", err)
	}
}

// round applies the changes of the Source and trusts the kernel for the rest.
func (m *Manager) round(ctx context.Context) error {
	m.restoring.RLock()
	defer m.restoring.RUnlock()
	pruned := m.pruneDeleted(ctx)
	m.reg.observe()
	links, rules := m.path.Sync(ctx)
	return errors.Join(pruned, links, rules, m.repairSandboxes(ctx, m.reg.takeDirtySandboxes()))
}

// repair retries everything that has failed, and has the drivers compare their
// state with the kernel's.
func (m *Manager) repair(ctx context.Context) error {
	m.restoring.RLock()
	defer m.restoring.RUnlock()
	errs := []error{m.reaper.Reap(ctx), m.pruneDeleted(ctx)}
	m.reg.observe()
	m.reg.withPorts((*hostport.Table).Retry)
	errs = append(errs, m.path.RepairLinks(ctx))
	for _, n := range m.reg.selectNetworks(func(n *network) bool { return n.bridge == bridgePartial }) {
		errs = append(errs, m.createBridge(ctx, n))
	}
	errs = append(errs, m.syncAll(ctx), m.repairSandboxes(ctx, m.reg.Sandboxes(datapath.AnyNetwork)))
	_, err := m.opt.Rules.Check(ctx)
	return errors.Join(append(errs, err)...)
}

// syncAll also retries the adopted networks whose rules the kernel has refused.
func (m *Manager) syncAll(ctx context.Context) error {
	links, rules := m.path.Sync(ctx)
	if rules == nil {
		rules = m.path.RetryRefused(ctx)
	}
	return errors.Join(links, rules)
}

func (m *Manager) repairSandboxes(ctx context.Context, ids []string) error {
	var errs []error
	for _, id := range ids {
		errs = append(errs, m.repairSandbox(ctx, id))
	}
	return errors.Join(errs...)
}

// repairSandbox repairs the links of a sandbox, or finishes its removal.
func (m *Manager) repairSandbox(ctx context.Context, id string) (err error) {
	defer m.locks.lock(id)()
	switch s := m.reg.sandbox(id); {
	case s == nil:
	case s.phase == leaving:
		err = m.disconnect(ctx, s)
	case s.netns != "":
		_, err = m.opt.Links.SetSandbox(ctx, id, m.reg.plugs(s))
	}
	return err
}
