package view_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

var started = time.Unix(1000, 0)

func apply(t *testing.T, s *state.Store, changes ...state.Change) *state.Snapshot {
	t.Helper()
	if err := s.Apply(s.Snapshot().Index()+1, state.Command{Changes: changes}); err != nil {
		t.Fatal(err)
	}
	return s.Snapshot()
}

// shop is the stack my-shop, whose service web-app runs one task on node a and one on b.
func shop(t *testing.T) *state.Store {
	spec := stack.Service{Name: "web-app", Replicas: 2, Container: stack.ContainerSpec{
		Networks: []stack.Attachment{{Network: "net"}}, Ports: []stack.Port{{HostPort: 80, ContainerPort: 80}},
	}}
	s := state.New()
	apply(t, s,
		state.Change{Cluster: &state.Cluster{ID: "c", Open: true}},
		state.Change{Stack: &state.Stack{Name: "my-shop", Spec: stack.Stack{Name: "my-shop", Networks: map[string]stack.Network{"net": {Name: "net"}}}}},
		state.Change{Network: &state.Network{Network: stack.Network{Name: "net", ID: "1", VNI: 1, Subnets: []stack.Subnet{{CIDR: "10.0.0.0/24"}}}}},
		state.Change{Service: &state.ServiceChange{Service: state.Service{Stack: "my-shop", Name: spec.Name, Spec: spec, Desired: stack.DesiredRun}, NewVersion: true}},
		state.Change{Revision: &state.Revision{Stack: "my-shop", Number: 1, Changes: []plan.Step{{Action: plan.Create, Kind: plan.Service, Name: spec.Name}}}})
	for i, node := range []string{"a", "b"} {
		apply(t, s, state.Change{Node: &stack.Node{ID: node}}, state.Change{Create: &stack.Task{
			ID: "task-" + node, Stack: "my-shop", Service: spec.Name, Slot: i + 1, Version: 1, Node: node, Desired: stack.DesiredRun,
			Status:    stack.TaskStatus{State: stack.TaskRunning, ContainerID: "c0de" + node + "123", Time: started},
			Addresses: []stack.TaskAddress{{Network: "net", IPv4: fmt.Sprint("10.0.0.", i+2)}},
		}})
	}
	return s
}

func TestLocate(t *testing.T) {
	snap := shop(t).Snapshot()
	for ref, node := range map[string]string{
		"my-shop-web-app-1": "a", "/my-shop-web-app-2": "b", "c0dea123": "a", "c0deb": "b",
		"c0de": "", "my-shop-web-app-3": "", "": "",
	} {
		if at, found := view.Locate(snap, ref); at.Node != node || found != (node != "") {
			t.Errorf("%q: %+v, %t; want node %q", ref, at, found, node)
		}
	}
}

func TestAFailedNodeShowsInEveryView(t *testing.T) {
	s := shop(t)
	before := s.Snapshot()
	after := apply(t, s, state.Change{Node: &stack.Node{ID: "b", Down: true}})

	if st, err := view.Stack(before, "my-shop"); err != nil || !st.Services[0].Ready {
		t.Errorf("status before: %+v, %v", st.Services, err)
	}
	st, changed, err := view.StackSince(after, "my-shop", before.Index())
	if err != nil || !changed || st.Services[0].Ready || st.Services[0].Running != 1 {
		t.Errorf("status after: %+v, %t, %v", st.Services, changed, err)
	}
	if revs, err := view.History(after, "my-shop", started); err != nil || revs[0].Message != "web-app: 1 of 2 ready" {
		t.Errorf("history: %+v, %v", revs, err)
	}
	if v, err := view.Network(after, "net"); err != nil || len(v.Waiting) != 1 || !strings.HasPrefix(v.Waiting[0], "node b does not answer") {
		t.Errorf("network: %q, %v", v.Waiting, err)
	}
	touched, _, _ := s.Since(before.Index())
	keys, topics := view.ChangedKeys(after, touched), view.Topics(after, "a")
	if !slices.Equal(topics, []string{"", "net"}) {
		t.Errorf("topics: %q", topics)
	}
	for _, topic := range topics {
		if got := view.Directory(after, topic, keys[topic]).Endpoints; len(got) != 1 || got[0].ID != "task-b" || got[0].Up {
			t.Errorf("changed records of topic %q: %+v", topic, got)
		}
	}
}

func TestARevisionCompletesWhenItsTasksAreStable(t *testing.T) {
	snap := shop(t).Snapshot()
	ended, again := view.Outcomes(snap, started)
	if len(ended) > 0 || !again.After(started) {
		t.Fatalf("right after the start: %+v, again at %v", ended, again)
	}
	if ended, again = view.Outcomes(snap, again); len(ended) != 1 || ended[0].Outcome != state.Done || !again.IsZero() {
		t.Errorf("later: %+v, again at %v", ended, again)
	}
}

func TestADefinitionIsACopyAndSurvivesPacking(t *testing.T) {
	snap := shop(t).Snapshot()
	view.Definition(snap, snap.Stack("my-shop")).Services["web-app"].Container.Ports[0].HostPort = 1
	want := view.Definition(snap, snap.Stack("my-shop"))
	if want.Services["web-app"].Container.Ports[0].HostPort != 80 {
		t.Error("a definition shares memory with the snapshot")
	}
	data, err := view.Pack(want)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := view.Unpack(data); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestPublishedPortsWaitForTheirAllocation(t *testing.T) {
	sv := *shop(t).Snapshot().Service("my-shop", "web-app")
	sv.Spec.Container.Ports = []stack.Port{{ContainerPort: 1}, {HostPort: 80, ContainerPort: 2}, {ContainerPort: 3}, {ContainerPort: 4}}
	sv.Ports = []uint16{0, 30000}
	want := []stack.Port{{HostPort: 80, ContainerPort: 2}, {HostPort: 30000, ContainerPort: 3}}
	if got := view.PublishedPorts(&sv); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestStatusTellsALeavingServiceFromOneWithoutContainers(t *testing.T) {
	for _, leaving := range []bool{false, true} {
		s := shop(t)
		sv := *s.Snapshot().Service("my-shop", "web-app")
		sv.Desired, sv.Removing = stack.DesiredRemove, leaving
		st, err := view.Stack(apply(t, s, state.Change{Service: &state.ServiceChange{Service: sv}}), "my-shop")
		if err != nil || st.Services[0].Removing != leaving {
			t.Errorf("leaving %t: %+v, %v", leaving, st.Services, err)
		}
	}
}
