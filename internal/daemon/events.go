package daemon

import (
	"context"
	"time"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/events"
	"github.com/dhow-project/dhow/stack"
)

// onEvents calls wake for every event that matches, until ctx ends. If the bus drops
// the subscription for lagging, onEvents subscribes again and then calls wake,
// because a matching event may have been lost.
func onEvents(ctx context.Context, bus *events.Bus, match func(runtime.Event) bool, wake func()) error {
	for lagged := false; ctx.Err() == nil; lagged = true {
		stream := bus.Subscribe(ctx, time.Time{}, time.Time{})
		if lagged {
			wake()
		}
		for e := range stream {
			if match(e) {
				wake()
			}
		}
	}
	return ctx.Err()
}

// publishNetworkEvents publishes an event when a network is created or removed. It
// compares snapshots, because the change may have been made on any node.
func (n *node) publishNetworkEvents(ctx context.Context) error {
	changed := n.cluster.Changed()
	have := byID(n.cluster.Networks())
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
		changed = n.cluster.Changed()
		now := byID(n.cluster.Networks())
		for _, e := range networkEvents(have, now) {
			n.bus.Publish(e)
		}
		have = now
	}
}

func byID(list []stack.Network) map[string]stack.Network {
	out := make(map[string]stack.Network, len(list))
	for _, n := range list {
		out[n.ID] = n
	}
	return out
}

// networkEvents returns the events that lead from have to now.
func networkEvents(have, now map[string]stack.Network) []runtime.Event {
	var out []runtime.Event
	for id, n := range have {
		if _, ok := now[id]; !ok {
			out = append(out, networkEvent("destroy", n))
		}
	}
	for id, n := range now {
		if _, ok := have[id]; !ok {
			out = append(out, networkEvent("create", n))
		}
	}
	return out
}

func networkEvent(action string, n stack.Network) runtime.Event {
	driver := n.Driver
	if driver == "" {
		driver = "bridge"
	}
	return runtime.Event{Type: "network", Action: action, ID: n.ID, Attrs: map[string]string{"name": n.Name, "type": driver}}
}
