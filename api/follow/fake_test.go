package follow

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// fakeDaemon is the daemon of node "a". Each node has one container with the
// node's name, and its records serve both as log lines and as events.
type fakeDaemon struct {
	mu      sync.Mutex
	nodes   map[string]fakeNode
	changed chan struct{}
}

type fakeNode struct {
	records                      []record
	unreachable, exited, removed bool
}

type record struct {
	time time.Time
	text string
}

func newFakeDaemon() *fakeDaemon {
	return &fakeDaemon{nodes: map[string]fakeNode{}, changed: make(chan struct{})}
}

func (d *fakeDaemon) edit(node string, change func(*fakeNode)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.nodes[node]
	change(&n)
	d.nodes[node] = n
	close(d.changed)
	d.changed = make(chan struct{})
}

// write adds records such as "b1" to the node that their first letter names.
func (d *fakeDaemon) write(texts ...string) {
	for _, text := range texts {
		d.edit(text[:1], func(n *fakeNode) { n.records = append(n.records, record{time.Now(), text}) })
	}
}

func (d *fakeDaemon) snapshot() (map[string]fakeNode, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.nodes), d.changed
}

// poll calls step at every change until it is done.
func (d *fakeDaemon) poll(ctx context.Context, step func(map[string]fakeNode) (done bool, err error)) error {
	for {
		nodes, changed := d.snapshot()
		if done, err := step(nodes); done || err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (d *fakeDaemon) read(ctx context.Context, node string, opt runtime.LogOptions, each func(record) error) error {
	return d.poll(ctx, func(nodes map[string]fakeNode) (bool, error) {
		n := nodes[node]
		switch {
		case n.removed:
			return true, &client.Error{Status: 404}
		case n.unreachable:
			return true, &client.Error{Status: 503, Message: "node " + node + ": down"}
		}
		for _, r := range n.records {
			if r.time.Before(opt.Since) || !opt.Until.IsZero() && r.time.After(opt.Until) {
				continue
			}
			opt.Since = r.time.Add(1)
			if err := each(r); err != nil {
				return true, err
			}
		}
		return !opt.Follow || n.exited, nil
	})
}

func (d *fakeDaemon) Logs(ctx context.Context, id string, opt runtime.LogOptions, _ bool, stdout, _ io.Writer) error {
	return d.read(ctx, id, opt, func(r record) error {
		_, err := fmt.Fprintln(stdout, r.time.Format(time.RFC3339Nano), r.text)
		return err
	})
}

func (d *fakeDaemon) EventsOf(ctx context.Context, node string, since, until time.Time, _ client.Filters, each func(api.EventMessage) error) error {
	if node == "" {
		node = "a"
	}
	return d.read(ctx, node, runtime.LogOptions{Since: since, Until: until, Follow: until.IsZero()}, func(r record) error {
		return each(api.EventMessage{ID: r.text, Message: events.Message{TimeNano: r.time.UnixNano()}})
	})
}

func (d *fakeDaemon) Peers(context.Context) (peers []api.Peer, _ error) {
	nodes, _ := d.snapshot()
	for id := range nodes {
		peers = append(peers, api.Peer{ID: id, Hostname: id, Self: id == "a"})
	}
	return peers, nil
}

func (d *fakeDaemon) ContainersEverywhere(_ context.Context, opt client.ListOptions) (list []api.Container, absent []api.Missing, _ error) {
	nodes, _ := d.snapshot()
	for id, n := range nodes {
		ct := api.Container{Summary: container.Summary{ID: id, State: container.StateRunning}, Node: &api.NodeRef{ID: id, Hostname: id}}
		if n.exited {
			ct.State = container.StateExited
		}
		if n.unreachable {
			absent = append(absent, api.Missing{Node: id, Hostname: id, Reason: "down"})
		} else if opt.All || !n.exited {
			list = append(list, ct)
		}
	}
	return list, absent, nil
}

func (d *fakeDaemon) WatchStack(ctx context.Context, _ string, each func(api.StackStatus) error) error {
	return d.poll(ctx, func(nodes map[string]fakeNode) (bool, error) {
		var st api.StackStatus
		for _, id := range slices.Sorted(maps.Keys(nodes)) {
			status := stack.TaskStatus{ContainerID: id, State: stack.TaskRunning}
			if n := nodes[id]; n.exited {
				status.State, status.Time = stack.TaskCompleted, n.records[len(n.records)-1].time
			}
			st.Tasks = append(st.Tasks, stack.Task{ID: id, Desired: stack.DesiredRun, Status: status})
		}
		return false, each(st)
	})
}
