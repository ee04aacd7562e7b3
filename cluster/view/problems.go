package view

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// networkProblems explains, a sentence each, what is wrong with a network.
func networkProblems(snap *state.Snapshot, rec *state.Network, v *stack.NetworkView) (out []string) {
	if rec.Next != nil {
		out = append(out, "a new definition waits until no container uses this one: what is still in it is listed above")
	}
	for _, n := range v.Nodes {
		if n.Down {
			out = append(out, fmt.Sprintf("node %s does not answer: %s left out, and keep their addresses (dhow node inspect --pretty %s)", n.Hostname, containers(n.Endpoints), n.Hostname))
		}
		for _, p := range n.Problems {
			out = append(out, fmt.Sprintf("node %s: %s", n.Hostname, p))
		}
	}
	out = append(out, overlaps(snap, rec)...)
	out = append(out, nodeLocalTasks(snap, rec)...)
	ready := map[string]int{}
	for _, e := range v.Endpoints {
		if e.Ready {
			ready[e.Service]++
		}
	}
	for _, sv := range membersOf(snap, rec.Name) {
		out = append(out, serviceProblems(snap, sv, ready[sv.Stack+"/"+sv.Name])...)
	}
	return out
}

// overlaps names the nodes whose own ranges overlap a network. This happens when
// a node joins, or gets a new route, after the network was created.
func overlaps(snap *state.Snapshot, rec *state.Network) (out []string) {
	if !rec.Spans() {
		return nil
	}
	how := "make it anew with another subnet (dhow down, then up)"
	if IsIngress(rec) {
		how = "no other range is free: give the managers one more pool (dhow daemon --address-pool BASE,SIZE), then restart the daemon of that node"
	}
	for _, n := range snap.Nodes() {
		if mine, theirs, ok := Overlap(rec.Network, n.Ranges, len(rec.Asked.Subnets) == 0); ok {
			out = append(out, fmt.Sprintf("node %s uses %s itself, which meets %s of this network: its containers do not reach the one or the other; %s", n.DisplayName(), theirs, mine, how))
		}
	}
	return out
}

// nodeLocalTasks reports tasks that started before their network spanned nodes.
// Their nodes chose their addresses, so no other node can reach them.
func nodeLocalTasks(snap *state.Snapshot, rec *state.Network) (out []string) {
	if !rec.Spans() || len(snap.Nodes()) < 2 {
		return nil
	}
	for _, sv := range membersOf(snap, rec.Name) {
		old := 0
		for _, t := range snap.ServiceTasks(sv.Stack, sv.Name) {
			old += count(t.Node != "" && t.Status.State == stack.TaskRunning && t.Desired == stack.DesiredRun && !slices.ContainsFunc(t.Addresses, func(a stack.TaskAddress) bool { return a.Network == rec.Name }))
		}
		if old > 0 {
			out = append(out, fmt.Sprintf("service %s/%s: %d of its tasks are from before the network spanned nodes, and reached on their own node only, until they are replaced (dhow up --force-recreate %s)", sv.Stack, sv.Name, old, sv.Name))
		}
	}
	return out
}

func containers(n int) string {
	if n == 1 {
		return "its container is"
	}
	return fmt.Sprintf("its %d containers are", n)
}

// serviceProblems explains what a service waits for. ready is the number of its
// tasks that receive requests.
func serviceProblems(snap *state.Snapshot, sv *state.Service, ready int) (out []string) {
	if sv.Removing || sv.Desired != stack.DesiredRun || wantedTasks(snap, sv) == 0 {
		return nil
	}
	var order []string
	byReason := map[string][]string{}
	for _, t := range snap.ServiceTasks(sv.Stack, sv.Name) {
		if t.Desired != stack.DesiredRun || t.Status.State == stack.TaskRunning || t.Status.State == stack.TaskCompleted || t.Status.Message == "" {
			continue
		}
		why := strings.TrimPrefix(t.Status.Message, fmt.Sprintf("%s.%d: ", t.Service, t.Slot))
		if byReason[why] == nil {
			order = append(order, why)
		}
		byReason[why] = append(byReason[why], containerName(snap, t))
	}
	for _, why := range order {
		out = append(out, several(byReason[why])+": "+why)
	}
	if job := sv.Spec.Mode == stack.ReplicatedJob || sv.Spec.Mode == stack.GlobalJob; ready == 0 && !job {
		out = append(out, fmt.Sprintf("service %s/%s: no task is ready, it answers nobody (dhow ps --all)", sv.Stack, sv.Name))
	}
	return out
}

// several returns the first name and the number of the others.
func several(names []string) string {
	if len(names) == 1 {
		return names[0]
	}
	return fmt.Sprintf("%s and %d more", names[0], len(names)-1)
}
