package view

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/cluster/address"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Network describes the network with the given name or ID.
func Network(snap *state.Snapshot, ref string) (stack.NetworkView, error) {
	rec := snap.Network(ref)
	if rec == nil {
		return stack.NetworkView{}, fmt.Errorf("network %s: %w", ref, runtime.ErrNotFound)
	}
	d := Directory(snap, rec.Name, nil)
	v := stack.NetworkView{Network: rec.Network, Services: d.Services, Endpoints: d.Endpoints, Nodes: []stack.NetworkNode{}, Published: []stack.Published{},
		Borrowers: snap.Borrowers(rec.Name)}
	count := map[string]int{}
	for _, e := range d.Endpoints {
		count[e.Node]++
	}
	hosts := map[string]string{}
	for _, id := range slices.Sorted(maps.Keys(count)) {
		n := networkNode(snap, id)
		n.Endpoints, hosts[id] = count[id], n.Hostname
		v.Nodes = append(v.Nodes, n)
	}
	slices.SortFunc(v.Nodes, func(a, b stack.NetworkNode) int { return strings.Compare(a.Hostname, b.Hostname) })
	slices.SortFunc(v.Endpoints, func(a, b stack.Endpoint) int {
		return cmp.Or(strings.Compare(hosts[a.Node], hosts[b.Node]), strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	var virtual []stack.TaskAddress
	for _, sv := range membersOf(snap, rec.Name) {
		if ports := PublishedPorts(sv); len(ports) > 0 {
			v.Published = append(v.Published, stack.Published{Service: sv.Stack + "/" + sv.Name, Ports: ports})
		}
		virtual = append(virtual, sv.Addresses...)
	}
	if rec.Spans() && !IsIngress(rec) {
		v.Usage = address.Usage(rec.Network, addressesIn(snap, rec.Name), virtual)
	}
	v.Waiting = networkProblems(snap, rec, &v)
	return v, nil
}

// IsIngress reports whether n is the cluster's own network for published ports.
func IsIngress(n *state.Network) bool { return n.Name == stack.IngressNetwork && n.Network.Stack == "" }

// membersOf returns the services attached to a network, sorted by stack and name.
func membersOf(snap *state.Snapshot, network string) (out []*state.Service) {
	for _, s := range snap.Stacks() {
		keys := map[string]bool{}
		for key, n := range s.Spec.Networks {
			if n.Name == network {
				keys[key] = true
			}
		}
		if len(keys) == 0 {
			continue
		}
		for _, sv := range snap.Services(s.Name) {
			if slices.ContainsFunc(sv.Spec.Container.Networks, func(a stack.Attachment) bool { return keys[a.Network] }) {
				out = append(out, sv)
			}
		}
	}
	return out
}

// addressesIn returns the addresses of the tasks and containers in a network.
func addressesIn(snap *state.Snapshot, network string) (out []stack.TaskAddress) {
	for _, t := range snap.NetworkTasks(network) {
		out = append(out, t.Addresses...)
	}
	for _, e := range snap.Endpoints(network) {
		out = append(out, stack.TaskAddress{Network: network, IPv4: e.IPv4, IPv6: e.IPv6})
	}
	return out
}

func networkNode(snap *state.Snapshot, id string) stack.NetworkNode {
	n := snap.Node(id)
	if n == nil {
		return stack.NetworkNode{ID: id, Hostname: id, Down: true}
	}
	return stack.NetworkNode{ID: id, Hostname: n.DisplayName(), Addr: n.DataAddr, Number: n.Number, Down: n.Down, Problems: n.Problems}
}

// Overlap finds a range of n that overlaps one of ranges. A range wider than the
// network's, such as a VPN's 10.0.0.0/8, counts only if wider is set, because the
// rest of that range remains reachable.
func Overlap(n stack.Network, ranges []string, wider bool) (mine, theirs string, ok bool) {
	all := slices.Clone(n.Virtual)
	for _, s := range n.Subnets {
		all = append(all, s.CIDR)
	}
	for _, m := range all {
		p, err := netip.ParsePrefix(m)
		if err != nil {
			continue
		}
		for _, r := range ranges {
			if q, err := netip.ParsePrefix(r); err == nil && q.Overlaps(p) && (wider || q.Bits() >= p.Bits()) {
				return m, r, true
			}
		}
	}
	return "", "", false
}
