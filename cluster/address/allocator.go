package address

import (
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Allocator tracks the addresses of all networks that span nodes, and the host ports of
// services. It is not safe for concurrent use.
type Allocator struct {
	snap     *state.Snapshot // nil before the first Follow
	index    uint64          // position in the change feed
	networks map[string]*networkPools
	held     map[string][]stack.TaskAddress // by task or container: never changed in place
	services map[string][]stack.TaskAddress // by state.ServiceKey: never changed in place
	static   map[string][]stack.TaskAddress // addresses requested in specs, by state.ServiceKey
	ports    map[port]map[string]bool       // the services that publish or are about to publish each host port
	claimed  map[string][]port              // the inverse of ports
}

// New returns an empty allocator. Call Follow before allocating.
func New() *Allocator { return &Allocator{} }

// Reset drops all allocations, including those for commands that were not stored.
func (al *Allocator) Reset() { *al = Allocator{} }

// Follow catches up with the store.
func (al *Allocator) Follow(store *state.Store) {
	list, now, known := store.Follow(al.index) // read together, because an address may move between records
	old := al.snap
	al.snap, al.index = now, now.Index()
	if !known || old == nil {
		al.rebuild()
		return
	}
	al.follow(list)
}

func (al *Allocator) rebuild() {
	al.networks, al.held, al.services = map[string]*networkPools{}, map[string][]stack.TaskAddress{}, map[string][]stack.TaskAddress{}
	al.static, al.ports, al.claimed = map[string][]stack.TaskAddress{}, map[port]map[string]bool{}, map[string][]port{}
	for _, n := range al.snap.Networks() {
		if n.Spans() {
			al.networks[n.Name] = newNetworkPools(n.Network)
		}
	}
	al.snap.EachTask(func(t *stack.Task) bool {
		al.set(hostPool, al.held, t.ID, t.Addresses)
		return true
	})
	al.snap.EachEndpoint(func(e *state.Endpoint) bool {
		al.set(hostPool, al.held, e.ID, al.ofContainer(e.ID))
		return true
	})
	for _, s := range al.snap.Stacks() {
		for _, sv := range al.snap.Services(s.Name) {
			key := state.ServiceKey(sv.Stack, sv.Name)
			al.set(virtualPool, al.services, key, sv.Addresses)
			al.updateService(key, sv)
		}
	}
}

func (al *Allocator) follow(list []state.Touched) {
	for i := range list {
		if list[i].Table == state.TableNetwork {
			al.updateNetwork(list[i].Key)
		}
	}
	// Release before allocating, because an address may move between records.
	for _, releasing := range []bool{true, false} {
		for i := range list {
			kind, byOwner, key, has := al.record(&list[i])
			switch {
			case key == "":
			case releasing:
				al.shrink(kind, byOwner, key, has)
			default:
				al.set(kind, byOwner, key, has)
			}
		}
	}
	for i := range list {
		if t := &list[i]; t.Table == state.TableService {
			al.updateService(t.Key, al.snap.Service(t.Stack, t.Key[len(t.Stack)+1:]))
		}
	}
}

// updateService records a service's static addresses and host ports. A nil sv releases them.
func (al *Allocator) updateService(key string, sv *state.Service) {
	if sv == nil {
		al.reserve(key, nil)
		al.claim(key, nil, nil)
		return
	}
	al.reserve(key, al.staticAddresses(sv.Stack, &sv.Spec))
	al.claim(key, &sv.Spec, sv.Ports)
}

// record returns the pool, owner index, owner and current addresses of a changed
// record. The owner is empty if the record's table has no addresses.
func (al *Allocator) record(t *state.Touched) (poolKind, map[string][]stack.TaskAddress, string, []stack.TaskAddress) {
	switch t.Table {
	case state.TableTask:
		var has []stack.TaskAddress
		if task := al.snap.Task(t.Key); task != nil {
			has = task.Addresses
		}
		return hostPool, al.held, t.Key, has
	case state.TableEndpoint:
		id := state.ContainerOf(t.Key)
		return hostPool, al.held, id, al.ofContainer(id)
	case state.TableService:
		var has []stack.TaskAddress
		if sv := al.snap.Service(t.Stack, t.Key[len(t.Stack)+1:]); sv != nil {
			has = sv.Addresses
		}
		return virtualPool, al.services, t.Key, has
	}
	return 0, nil, "", nil
}

func (al *Allocator) ofContainer(id string) (out []stack.TaskAddress) {
	for _, e := range al.snap.ContainerEndpoints(id) {
		out = append(out, stack.TaskAddress{Network: e.Network, IPv4: e.IPv4, IPv6: e.IPv6})
	}
	return out
}

// updateNetwork rebuilds a network's pools if its ID or ranges have changed.
func (al *Allocator) updateNetwork(name string) {
	n := al.snap.Network(name)
	old := al.networks[name]
	if n == nil || n.Name != name || !n.Spans() {
		delete(al.networks, name)
		return
	}
	if old != nil && old.same(n.Network) {
		return
	}
	al.networks[name] = al.fill(newNetworkPools(n.Network))
}

// fill restores a network's allocations and reservations into new pools.
func (al *Allocator) fill(n *networkPools) *networkPools {
	name := n.network.Name
	for _, t := range al.snap.NetworkTasks(name) {
		n.restoreAll(hostPool, t.ID, t.Addresses)
	}
	for _, e := range al.snap.Endpoints(name) {
		n.restoreAll(hostPool, e.ID, al.ofContainer(e.ID))
	}
	for _, service := range owners(al.services, name) {
		n.restoreAll(virtualPool, service, al.services[service])
	}
	for _, service := range owners(al.static, name) {
		for _, a := range al.static[service] {
			if a.Network == name {
				n.reserve(service, a)
			}
		}
	}
	return n
}

// owners returns the sorted owners of addresses in a network.
func owners(of map[string][]stack.TaskAddress, network string) (out []string) {
	for owner, list := range of {
		if slices.ContainsFunc(list, func(a stack.TaskAddress) bool { return a.Network == network }) {
			out = append(out, owner)
		}
	}
	slices.Sort(out)
	return out
}

// shrink frees the addresses of owner that are not in has.
func (al *Allocator) shrink(kind poolKind, byOwner map[string][]stack.TaskAddress, owner string, has []stack.TaskAddress) {
	var keep []stack.TaskAddress
	for _, a := range byOwner[owner] {
		if slices.Contains(has, a) {
			keep = append(keep, a)
		} else if n := al.networks[a.Network]; n != nil {
			n.free(kind, owner, a)
		}
	}
	switch {
	case len(keep) == 0:
		delete(byOwner, owner)
	case len(keep) < len(byOwner[owner]):
		byOwner[owner] = keep
	}
}

// set replaces the addresses of owner with has.
func (al *Allocator) set(kind poolKind, byOwner map[string][]stack.TaskAddress, owner string, has []stack.TaskAddress) {
	if slices.Equal(byOwner[owner], has) {
		return
	}
	al.shrink(kind, byOwner, owner, has)
	for _, a := range has {
		if n := al.networks[a.Network]; n != nil && !slices.Contains(byOwner[owner], a) {
			n.restore(kind, owner, a)
		}
	}
	if len(has) > 0 {
		byOwner[owner] = has
	}
}
