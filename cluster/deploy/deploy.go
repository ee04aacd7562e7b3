package deploy

import (
	"cmp"
	"context"
	"fmt"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// Request asks for a stack to be deployed. Its origin is the node that the user
// addressed, which need not be the leader.
type Request struct {
	Stack   stack.Stack
	Options plan.Options
	DryRun  bool         // return the plan and store nothing
	Logins  vault.Logins // the user's; stored credentials for other registries are kept

	Node  string               // host name of the origin, for the history
	Pins  map[string]stack.Pin // PinLocal of the origin; nil: this node is the origin
	Found *stack.Findings      // CheckLocal of the origin; nil: this node is the origin
}

// Deployer changes the desired state of stacks. It is safe for concurrent use.
type Deployer struct{ cfg Config }

// New returns a Deployer.
func New(cfg Config) *Deployer { return &Deployer{cfg} }

// Deploy makes req the desired state of its stack. It returns the plan and the index
// of the state that holds it, or 0 for a dry run. A refused plan is returned
// together with the error.
func (d *Deployer) Deploy(ctx context.Context, req Request) (_ *plan.Plan, index uint64, err error) {
	defer wrap(&err, req.Stack.Name)
	if err := d.check(ctx, req); err != nil {
		return nil, 0, err
	}
	req = d.withOrigin(ctx, req)
	images := d.lookUpImages(ctx, req)
	return d.commit(ctx, func(snap *state.Snapshot) (resolved, error) {
		return d.resolve(snap, req, images)
	})
}

// commit runs the stages that need the write lock, all on one snapshot. Every source
// of definitions passes through it with its own resolve.
func (d *Deployer) commit(ctx context.Context, resolve func(*state.Snapshot) (resolved, error)) (*plan.Plan, uint64, error) {
	if err := d.cfg.Writer.Lock(ctx); err != nil {
		return nil, 0, err
	}
	defer d.cfg.Writer.Unlock()
	snap := d.cfg.Store.Snapshot()

	r, err := resolve(snap)
	if err != nil {
		return nil, 0, err
	}
	p, err := d.plan(snap, r)
	if err != nil {
		return p, 0, err
	}
	index, err := d.record(ctx, snap, r, p)
	return p, index, err
}

// withOrigin supplies this node's facts where the request carries none.
func (d *Deployer) withOrigin(ctx context.Context, req Request) Request {
	if req.Pins == nil {
		req.Pins = PinLocal(ctx, req.Stack, d.cfg.Images)
	}
	if req.Found == nil {
		req.Found = CheckLocal(req.Stack, d.cfg.Host)
	}
	req.Stack.Home = cmp.Or(req.Stack.Home, d.cfg.Node)
	return req
}

// wrap prefixes an error with the name of its stack.
func wrap(err *error, stackName string) {
	if *err != nil {
		*err = fmt.Errorf("stack %s: %w", stackName, *err)
	}
}
