package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// check refuses an invalid stack, and one whose ports other programs hold.
func (d *Deployer) check(ctx context.Context, req Request) error {
	if err := req.Stack.Validate(); err != nil {
		return fmt.Errorf("%w: %w", runtime.ErrInvalid, err)
	}
	if req.Options.OneOff != "" {
		return nil // `dhow run` does not publish ports that were added to the file
	}
	return d.probePorts(ctx, req.Stack)
}

// probeTimeout bounds the wait for the nodes' answers about ports.
const probeTimeout = 2 * time.Second

// probePorts asks every node whether the stack's new ingress ports are free. It
// skips a node that does not answer; that node finds out when it publishes them.
func (d *Deployer) probePorts(ctx context.Context, s stack.Stack) error {
	snap := d.cfg.Store.Snapshot()
	if c := snap.Cluster(); d.cfg.Ports == nil || c == nil || !c.Open {
		return nil
	}
	ports := newPorts(snap, s)
	if len(ports) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	nodes := snap.Nodes()
	answers := make([][]string, len(nodes))
	for i, n := range nodes {
		if n.Down {
			continue
		}
		wg.Go(func() {
			taken, err := d.cfg.Ports.PortsTaken(ctx, n.ID, ports)
			if err != nil {
				d.cfg.Log.Debug("ask a node for its ports", "node", n.ID, "error", err)
			}
			for _, text := range taken {
				answers[i] = append(answers[i], "node "+n.DisplayName()+": "+text)
			}
		})
	}
	wg.Wait()
	if all := slices.Concat(answers...); len(all) > 0 {
		return fmt.Errorf("%s: %w", strings.Join(all, "; "), runtime.ErrConflict)
	}
	return nil
}

// newPorts returns the fixed ingress ports that s declares and does not publish yet.
func newPorts(snap *state.Snapshot, s stack.Stack) (out []stack.Port) {
	for _, name := range s.ServiceNames() {
		sv := s.Services[name]
		var had []stack.Port
		if old := snap.Service(s.Name, name); old != nil {
			had = old.Spec.IngressPorts()
		}
		for _, p := range sv.IngressPorts() {
			if !p.Dynamic() && !slices.ContainsFunc(had, func(h stack.Port) bool { return samePort(h, p) }) {
				out = append(out, p)
			}
		}
	}
	return out
}
