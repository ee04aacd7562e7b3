package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/cluster/address"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// EnterNetwork allocates addresses for a standalone container in a network that spans
// nodes, and publishes its endpoint. It uses the addresses in e, or free ones. It is
// idempotent: an attached container keeps its addresses unless e names others.
func (m *Manager) EnterNetwork(ctx context.Context, e stack.Endpoint) (stack.Endpoint, error) {
	if err := m.write.Lock(ctx); err != nil {
		return e, err
	}
	defer m.write.Unlock()
	if m.addresses == nil { // the leader's loop has not started yet
		m.addresses = address.New()
	}
	snap := m.store.Snapshot()
	n := snap.Network(e.Network)
	switch {
	case n == nil:
		return e, fmt.Errorf("network %s: %w", e.Network, runtime.ErrNotFound)
	case !n.Spans():
		return e, fmt.Errorf("network %s: its addresses are each node's own business: %w", n.Name, runtime.ErrInvalid)
	case snap.Node(e.Node) == nil:
		return e, fmt.Errorf("node %s is not of this cluster: %w", e.Node, runtime.ErrForbidden)
	case strings.Contains(e.ID, "/") || snap.Task(e.ID) != nil: // its key would collide with another record
		return e, fmt.Errorf("network %s: %q is no ID of a container: %w", n.Name, e.ID, runtime.ErrInvalid)
	}
	if err := checkAttachable(n, &e); err != nil {
		return e, err
	}
	e.Network, e.Up, e.Ready = n.Name, true, true
	old := snap.Endpoint(e.ID, n.Name)
	if old != nil && old.Node != e.Node {
		return e, fmt.Errorf("network %s: container %s is on node %s: %w", n.Name, e.ID, old.Node, runtime.ErrConflict)
	}
	if old != nil && (e.IPv4 == "" || e.IPv4 == old.IPv4) && (e.IPv6 == "" || e.IPv6 == old.IPv6) {
		e.IPv4, e.IPv6 = old.IPv4, old.IPv6
		if reflect.DeepEqual(old.Endpoint, e) {
			return e, m.Verify(ctx) // a deposed leader may have missed the endpoint's removal
		}
		return e, m.enter(ctx, e, old.Created)
	}
	return m.allocateEndpoint(ctx, snap, e)
}

// allocateEndpoint handles a container that is new to the network or changes its
// address.
func (m *Manager) allocateEndpoint(ctx context.Context, snap *state.Snapshot, e stack.Endpoint) (stack.Endpoint, error) {
	m.addresses.Follow(m.store)
	m.addresses.ReleaseNetwork(e.ID, e.Network)
	got, err := m.addresses.Allocate(e.ID, "", []stack.TaskAddress{{Network: e.Network, IPv4: e.IPv4, IPv6: e.IPv6}})
	if err != nil {
		m.restoreAddresses(snap.Endpoint(e.ID, e.Network))
		if taken := (*address.InUseError)(nil); errors.As(err, &taken) {
			return e, fmt.Errorf("network %s: address %s is taken by %s: %w", taken.Network, taken.Addr, holder(snap, taken.Holder), runtime.ErrConflict)
		}
		if errors.Is(err, address.ErrExhausted) {
			return e, fmt.Errorf("%w: %w", err, runtime.ErrConflict)
		}
		return e, fmt.Errorf("%w: %w", err, runtime.ErrInvalid)
	}
	for _, a := range got {
		if a.Network == e.Network {
			e.IPv4, e.IPv6 = a.IPv4, a.IPv6
		}
	}
	if err := m.enter(ctx, e, wallclock.Now().UnixNano()); err != nil {
		m.addresses.Reset() // the outcome is unknown
		return e, err
	}
	m.log.Info("container entered a network", "container", e.ID, "network", e.Network, "node", e.Node, "ipv4", e.IPv4, "ipv6", e.IPv6)
	return e, nil
}

// restoreAddresses reserves a container's old addresses again after a failed change.
func (m *Manager) restoreAddresses(old *state.Endpoint) {
	if old == nil {
		return
	}
	if _, err := m.addresses.Allocate(old.ID, "", []stack.TaskAddress{{Network: old.Network, IPv4: old.IPv4, IPv6: old.IPv6}}); err != nil {
		m.addresses.Reset() // rebuild from the stored records
	}
}

func (m *Manager) enter(ctx context.Context, e stack.Endpoint, created int64) error {
	_, err := m.write.Propose(ctx, []state.Change{{Enter: &state.Endpoint{Endpoint: e, Created: created}}})
	return err
}

// checkAttachable refuses standalone containers in networks that are reserved for
// services, as Docker does.
func checkAttachable(n *state.Network, e *stack.Endpoint) error {
	own, _, _ := strings.Cut(e.Service, "/")
	own = cmp.Or(e.Stack, own)
	switch {
	case view.IsIngress(n):
		return fmt.Errorf("network %s is of published ports and takes no containers: %w", n.Name, runtime.ErrForbidden)
	case n.Driver != "overlay" || n.Attachable || n.Network.Stack != "" && n.Network.Stack == own:
		return nil
	}
	return fmt.Errorf("network %s not manually attachable: it is an overlay network for services; declare it with `attachable: true`, or make it with dhow network create --attachable, to let plain containers in: %w", n.Name, runtime.ErrForbidden)
}

// holder names the owner of an address for an error message.
func holder(snap *state.Snapshot, id string) string {
	if t := snap.Task(id); t != nil {
		return fmt.Sprintf("%s/%s.%d", t.Stack, t.Service, t.Slot)
	}
	if list := snap.ContainerEndpoints(id); len(list) > 0 && list[0].Name != "" {
		return "container " + list[0].Name
	}
	return id
}

// LeaveNetwork removes a container's endpoint. A missing endpoint or network is no
// error.
func (m *Manager) LeaveNetwork(ctx context.Context, node, id, network string) error {
	if err := m.write.Lock(ctx); err != nil {
		return err
	}
	defer m.write.Unlock()
	snap := m.store.Snapshot()
	if n := snap.Network(network); n != nil {
		network = n.Name
	}
	e := snap.Endpoint(id, network)
	if e == nil || e.Node != node {
		return nil
	}
	_, err := m.write.Propose(ctx, []state.Change{leave(e)})
	return err
}

func leave(e *state.Endpoint) state.Change {
	return state.Change{Delete: &state.Key{Table: state.TableEndpoint, Name: state.EndpointKey(e.ID, e.Network)}}
}

// KeepEndpoints removes all endpoints of a node except those of the given containers.
func (m *Manager) KeepEndpoints(ctx context.Context, node string, ids []string) error {
	if err := m.write.Lock(ctx); err != nil {
		return err
	}
	defer m.write.Unlock()
	keep := make(map[string]bool, len(ids))
	for _, id := range ids {
		keep[id] = true
	}
	var changes []state.Change
	for _, e := range m.store.Snapshot().NodeEndpoints(node) {
		if !keep[e.ID] {
			changes = append(changes, leave(e))
		}
	}
	for part := range slices.Chunk(changes, 1000) {
		if _, err := m.write.Propose(ctx, part); err != nil {
			return err
		}
	}
	return nil
}
