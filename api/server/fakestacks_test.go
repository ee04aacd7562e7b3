package server

import (
	"context"
	"fmt"
	"sync"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// fakeStacks keeps stacks and a log of what was asked.
type fakeStacks struct {
	bound    map[string]string  // guarded by mu; nodes of volumes
	copies   []stack.VolumeCopy // set before the first request
	unstored error              // of BindVolume and AwaitVolume; set before the first request
	mu       sync.Mutex
	all      map[string]stack.Status // guarded by mu
	defined  map[string]uint64       // guarded by mu: index of the last apply, by name
	given    int                     // guarded by mu: statuses handed out
	index    uint64                  // guarded by mu
	changed  chan struct{}           // guarded by mu; closed and replaced at every change
	calls    []string                // guarded by mu
	deployed []deploy.Request        // guarded by mu
}

func newFakeStacks() *fakeStacks {
	return &fakeStacks{bound: map[string]string{}, all: map[string]stack.Status{}, defined: map[string]uint64{}, changed: make(chan struct{})}
}

func (f *fakeStacks) touchLocked(call string) {
	f.calls = append(f.calls, call)
	f.index++
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *fakeStacks) Deploy(_ context.Context, d deploy.Request) (*plan.Plan, uint64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deployed = append(f.deployed, d)
	s := d.Stack
	p := plan.Diff(s, plan.Snapshot{}, d.Options)
	if d.DryRun {
		return p, 0, nil
	}
	f.touchLocked("apply " + s.Name)
	f.all[s.Name] = stack.Status{Stack: s, Index: f.index}
	f.defined[s.Name] = f.index
	return p, f.index, nil
}

func (f *fakeStacks) History(name string) ([]stack.Revision, error) {
	if _, err := f.Stack(name); err != nil {
		return nil, err
	}
	return []stack.Revision{{Number: 2, Result: "in progress", Current: true}, {Number: 1, Result: "completed"}}, nil
}

func (f *fakeStacks) Rollback(_ context.Context, name string, opt deploy.RollbackOptions) (*plan.Plan, uint64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.touchLocked(fmt.Sprintf("rollback %s to %d asked on %s", name, opt.To, opt.Node))
	return &plan.Plan{}, f.index, nil
}

func (f *fakeStacks) RemoveStack(_ context.Context, name string, opt deploy.RemoveOptions) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, found := f.all[name]; !found {
		return fmt.Errorf("stack %s: %w", name, runtime.ErrNotFound)
	}
	delete(f.all, name)
	f.touchLocked(fmt.Sprintf("remove %s %+v", name, opt))
	return nil
}

func (f *fakeStacks) Control(_ context.Context, name string, action stack.Action, opt deploy.ControlOptions) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.touchLocked(fmt.Sprintf("%s %s %v", action, name, opt.Services))
	return nil
}

func (f *fakeStacks) Scale(_ context.Context, name string, counts map[string]int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.touchLocked(fmt.Sprintf("scale %s %v", name, counts))
	if st, found := f.all[name]; found {
		st.Index = f.index
		f.all[name] = st
	}
	return nil
}

func (f *fakeStacks) CopyImages(context.Context, string) (bool, error) { return true, nil }

func (f *fakeStacks) Stacks() (out []stack.Status) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, st := range f.all {
		out = append(out, st)
	}
	return out
}

func (f *fakeStacks) Stack(name string) (stack.Status, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	st, found := f.all[name]
	if !found {
		return st, fmt.Errorf("stack %s: %w", name, runtime.ErrNotFound)
	}
	return st, nil
}

func (f *fakeStacks) StackSince(name string, index uint64) (stack.Status, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	st, found := f.all[name]
	switch {
	case !found:
		return st, false, fmt.Errorf("stack %s: %w", name, runtime.ErrNotFound)
	case st.Index <= index:
		return stack.Status{}, false, nil
	}
	f.given++
	if index >= f.defined[name] {
		st.Stack = stack.Stack{}
	}
	return st, true, nil
}

func (f *fakeStacks) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

func (f *fakeStacks) ForgetVolume(_ context.Context, name, node string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if node != "" && f.bound[name] != node {
		return nil
	}
	delete(f.bound, name)
	f.touchLocked("forget volume " + name)
	return nil
}

func (f *fakeStacks) VolumeNode(name string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bound[name]
}

func (f *fakeStacks) BindVolume(_ context.Context, name, node string, made bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if made {
		f.bound[name] = node
	}
	f.touchLocked("bind volume " + name + " " + node)
	return f.unstored
}

func (f *fakeStacks) ClaimVolume(_ context.Context, name, node string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at := f.bound[name]; at != "" && at != node {
		return fmt.Errorf("volume %s is on node %s: %w", name, at, runtime.ErrConflict)
	}
	f.bound[name] = node
	return nil
}

func (f *fakeStacks) AdoptVolume(ctx context.Context, name, node string) error {
	return f.BindVolume(ctx, name, node, true)
}

func (f *fakeStacks) VolumeLost(string) bool { return false }

func (f *fakeStacks) VolumeCopies(string) []stack.VolumeCopy { return f.copies }

func (f *fakeStacks) AwaitVolume(context.Context, string, string) error { return f.unstored }

// fakeNode implements Node. It is a worker if manager is nil.
type fakeNode struct {
	*fakeStacks
	*fakeNetworks
	manager Manager
}

func (n fakeNode) Manager() (Manager, error) {
	if n.manager == nil {
		return nil, fmt.Errorf("this node is a worker: %w", cluster.ErrNotLeader)
	}
	return n.manager, nil
}

// fakeManager implements Manager. member is nil for a server without a Cluster.
type fakeManager struct {
	*sharedStacks
	networkManager
	noFiles
	*member
}

// noFiles is a fileManager that lists nothing and supports no other call.
type noFiles struct{ fileManager }

func (noFiles) Files(string) []stack.Secret { return nil }

// standalone returns the Node of a server without a Cluster.
func (w *world) standalone(networks networkManager) Node {
	return fakeNode{w.stacks, w.networks, fakeManager{sharedStacks: &sharedStacks{fakeStacks: w.stacks}, networkManager: networks}}
}

func (m *member) node() Node {
	n := fakeNode{fakeStacks: m.f.stacks, fakeNetworks: m.f.networks}
	if !m.worker {
		n.manager = fakeManager{sharedStacks: &sharedStacks{m.f.stacks, m}, networkManager: &sharedNetworks{m.f.networks, m}, member: m}
	}
	return n
}
