package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/stack"
)

const (
	// vetTimeout bounds a worker's question to the other managers. It is well below a
	// lease, which is already running.
	vetTimeout = 2 * time.Second
	// oldCopyWarning is how long a warning outlasts its latest evidence.
	oldCopyWarning = 30 * time.Second
)

// oldCopies deals with a manager that was put back to a copy from when it was the only
// one. It needs no votes, so it leads beside the real cluster. A node that believed it
// would drop its tasks, and a manager would become a worker and delete the real state.
type oldCopies struct {
	ms    *membership
	found chan string // capacity 1: a problem to report
}

// vet returns an error if a leader is the only voter, and a manager remembers a later
// generation of its disk.
func (o *oldCopies) vet(ctx context.Context, leader string, sole *uint64) error {
	if sole == nil || leader == o.ms.node {
		return nil
	}
	old, err := isOldCopy(*sole, o.remembered(ctx, leader), func() (*uint64, error) {
		var now standingResponse
		err := post(ctx, o.ms.port.HTTPClient(leader), "http://"+leader+port.MembershipPath, struct{}{}, &now)
		return now.Sole, err
	})
	if !old {
		return err
	}
	n, _ := o.ms.client.View().Node(leader)
	problem := oldCopyProblem(cmp.Or(n.Hostname, leader))
	o.warn(problem)
	return errors.New(problem)
}

// isOldCopy compares the generation that a sole voter has shown with a remembered one.
// It asks again before it accuses, because a healthy leader may have started a
// generation in between, as it does when the second manager joins.
func isOldCopy(shown, remembered uint64, askAgain func() (*uint64, error)) (bool, error) {
	if shown >= remembered {
		return false, nil
	}
	now, err := askAgain()
	return err == nil && now != nil && *now < remembered, err
}

// remembered returns the highest known generation of a manager's disk. A worker asks the
// other managers on its list. That list is empty where there really is only one.
func (o *oldCopies) remembered(ctx context.Context, node string) (generation uint64) {
	if m := o.ms.currentManager(); m != nil {
		return m.Generations()[node]
	}
	ctx, cancel := context.WithTimeout(ctx, vetTimeout)
	defer cancel()
	for _, p := range o.ms.askProgress(ctx, func(p stack.Peer) bool { return p.IsManager() && p.ID != node }) {
		generation = max(generation, p.Generations[node])
	}
	return generation
}

// noteUnknownManager handles a Raft call from a manager that this node does not list.
// At generation 0, m has never met another manager, so it cannot have demoted the caller.
// It only warns: a certificate alone must not be enough to replace the state.
func (o *oldCopies) noteUnknownManager(m *cluster.Manager) {
	if m == nil {
		return
	}
	if sole := m.SoleGeneration(); sole != nil && *sole == 0 {
		o.warn(oldCopyProblem(o.ms.n.cfg.Facts.Hostname))
	}
}

func oldCopyProblem(name string) string {
	return fmt.Sprintf("manager with old data: %[1]s has data from when it was the only manager; if the other managers work, run `dhow swarm leave --force` on %[1]s and join it again; "+
		"if not, run `dhow swarm init --force-new-cluster` on the manager whose state you want to keep", name)
}

func (o *oldCopies) warn(problem string) {
	select {
	case o.found <- problem:
	default:
	}
}

// report keeps the latest warning among the node's problems for as long as it recurs.
func (o *oldCopies) report(ctx context.Context) error {
	const source = "old copy"
	defer o.ms.n.problems.set(source, nil)
	var expired <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-expired:
			o.ms.n.SetProblems(source)
			expired = nil
		case problem := <-o.found:
			if expired == nil {
				o.ms.log.Error(problem)
			}
			o.ms.n.SetProblems(source, problem)
			expired = time.After(oldCopyWarning)
		}
	}
}
