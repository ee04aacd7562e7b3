package address

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// fixture is a store and an allocator that follows it.
type fixture struct {
	t     *testing.T
	store *state.Store
	index uint64
	*Allocator
}

func newFixture(t *testing.T) *fixture {
	return &fixture{t: t, store: state.New(), Allocator: New()}
}

func (f *fixture) put(changes ...state.Change) {
	f.t.Helper()
	f.index++
	if err := f.store.Apply(f.index, state.Command{Time: int64(f.index), Changes: changes}); err != nil {
		f.t.Fatal(err)
	}
	f.Follow(f.store)
}

func network(name, cidr, rng string, virtual ...string) state.Change {
	return state.Change{Network: &state.Network{Network: stack.Network{
		Name: name, ID: name + cidr, VNI: 1, Driver: "overlay", Subnets: []stack.Subnet{{CIDR: cidr, Range: rng}}, Virtual: virtual,
	}}}
}

func in(networks ...string) (out []stack.TaskAddress) {
	for _, n := range networks {
		out = append(out, stack.TaskAddress{Network: n})
	}
	return out
}

func text(list []stack.TaskAddress) string {
	var out []string
	for _, a := range list {
		out = append(out, strings.TrimSuffix(a.Network+" "+a.IPv4+" "+a.IPv6, " "))
	}
	return strings.Join(out, ", ")
}

func (f *fixture) allocate(owner string, want ...stack.TaskAddress) string {
	f.t.Helper()
	got, err := f.Allocate(owner, "", want)
	if err != nil {
		f.t.Fatalf("%s: %v", owner, err)
	}
	return text(got)
}

func (f *fixture) refused(owner, why string, want ...stack.TaskAddress) error {
	f.t.Helper()
	got, err := f.Allocate(owner, "", want)
	if err == nil || !strings.Contains(err.Error(), why) {
		f.t.Fatalf("%s: got %v, %v; want a refusal with %q", owner, got, err, why)
	}
	return err
}

func equal(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestAddressesOfAllNetworksOrNone(t *testing.T) {
	f := newFixture(t)
	f.put(network("front", "10.1.0.0/24", ""), network("tiny", "10.2.0.0/30", ""))
	equal(t, f.allocate("a", in("front", "tiny", "elsewhere")...), "front 10.1.0.2, tiny 10.2.0.2")
	f.refused("b", "network tiny: addresses 10.2.0.1 to 10.2.0.2 (2 taken) exhausted: give it a larger subnet", in("front", "tiny")...)
	equal(t, f.allocate("b", in("front")...), "front 10.1.0.4") // the failed allocation was rolled back
	f.Release("a")
	f.put(network("other", "10.3.0.0/24", "")) // a was never stored
	equal(t, f.allocate("c", in("tiny")...), "tiny 10.2.0.2")
}

func TestFixedAddressNamesItsHolder(t *testing.T) {
	f := newFixture(t)
	f.put(network("front", "10.1.0.0/24", ""))
	static := stack.TaskAddress{Network: "front", IPv4: "10.1.0.9"}
	equal(t, f.allocate("a", static), "front 10.1.0.9")
	err := f.refused("b", "taken by a", static)
	var taken *InUseError
	if !errors.As(err, &taken) || taken.Holder != "a" {
		t.Errorf("got %v", err)
	}
	f.refused("b", "taken by gateway", stack.TaskAddress{Network: "front", IPv4: "10.1.0.1"})
	f.refused("b", "is in none of its subnets", stack.TaskAddress{Network: "front", IPv4: "10.9.0.1"})
	f.Revoke("a", taken)
	equal(t, f.allocate("b", static), "front 10.1.0.9")
}

// A freed address is reused only when no other is left.
func TestFreedAddressesComeLast(t *testing.T) {
	f := newFixture(t)
	f.put(network("front", "10.1.0.0/29", "")) // .2 to .6
	create := func(id string) {
		got, err := f.Allocate(id, "", in("front"))
		if err != nil {
			t.Fatal(err)
		}
		f.put(state.Change{Create: &stack.Task{ID: id, Stack: "s", Service: "w", Addresses: got}})
	}
	for i := range 3 {
		create(fmt.Sprint("t", i))
	}
	f.put(state.Change{Delete: &state.Key{Table: state.TableTask, Name: "t0"}})
	var got []string
	for i := range 3 {
		got = append(got, f.allocate(fmt.Sprint("u", i), in("front")...))
	}
	equal(t, strings.Join(got, "; "), "front 10.1.0.5; front 10.1.0.6; front 10.1.0.2")
	f.refused("u9", "(6 taken) exhausted", in("front")...)
	f.put(state.Change{Retire: &stack.Task{ID: "t1", Stack: "s", Service: "w"}})
	equal(t, f.allocate("u9", in("front")...), "front 10.1.0.3")
}

func TestVirtualAddressesFollowTheRanges(t *testing.T) {
	f := newFixture(t)
	f.put(network("front", "10.1.0.0/24", "", "10.7.0.0/29"))
	assign := func(name string, networks ...string) string {
		got, err := f.AllocateVirtual("s/"+name, networks)
		if err != nil {
			t.Fatal(err)
		}
		f.put(state.Change{Given: &state.GivenChange{Stack: "s", Name: name, Addresses: got}})
		return text(got)
	}
	service := func(name string) {
		f.put(state.Change{Service: &state.ServiceChange{Service: state.Service{Stack: "s", Name: name}, NewVersion: true}})
	}
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		service(name)
		assign(name, "front")
	}
	equal(t, assign("a", "front"), "front 10.7.0.2")
	_, err := f.AllocateVirtual("s/f", []string{"front"})
	if !errors.Is(err, ErrExhausted) || !strings.Contains(err.Error(), "network front: virtual addresses exhausted: all of 10.7.0.0/29") || !strings.Contains(err.Error(), "--address-pool") {
		t.Errorf("got %v", err)
	}
	f.put(state.Change{Delete: &state.Key{Table: state.TableService, Name: "s/b"}})
	service("f")
	equal(t, assign("f", "front"), "front 10.7.0.3")
	f.put(network("front", "10.4.0.0/24", "", "10.8.0.0/24")) // remade
	equal(t, assign("a", "front"), "front 10.8.0.2")
	equal(t, assign("a"), "")
	f.put(state.Change{Service: &state.ServiceChange{Service: state.Service{Stack: "s", Name: "a"}}})
	if s := f.store.Snapshot().Service("s", "f"); text(s.Addresses) != "front 10.7.0.3" {
		t.Errorf("a change of a service must leave its addresses: %v", s.Addresses)
	}
}

// Addresses may pass from a record to another in one command.
func TestAnAddressChangesHands(t *testing.T) {
	f := newFixture(t)
	f.put(network("front", "10.1.0.0/24", ""))
	at := []stack.TaskAddress{{Network: "front", IPv4: "10.1.0.9"}}
	f.put(state.Change{Create: &stack.Task{ID: "a", Addresses: at}}, state.Change{Enter: nil, Create: &stack.Task{ID: "c"}})
	f.put(state.Change{Create: &stack.Task{ID: "b", Addresses: at}}, state.Change{Update: &stack.Task{ID: "a"}})
	f.refused("x", "taken by b", at...)
	f.put(state.Change{Delete: &state.Key{Table: state.TableTask, Name: "a"}})
	f.refused("x", "taken by b", at...)
	f.put(state.Change{Delete: &state.Key{Table: state.TableTask, Name: "b"}})
	equal(t, f.allocate("x", at...), "front 10.1.0.9")
}

// A static address is reserved for its service, even if another container starts first.
func TestNamedAddressesAreKept(t *testing.T) {
	f := newFixture(t)
	db := stack.Service{Name: "db", Container: stack.ContainerSpec{Networks: []stack.Attachment{{Network: "front", IPv4: "10.1.0.2"}}}}
	f.put(state.Change{Stack: &state.Stack{Name: "s"}},
		state.Change{Service: &state.ServiceChange{Service: state.Service{Stack: "s", Name: "db", Spec: db}, NewVersion: true}})
	f.put(network("front", "10.1.0.0/24", ""))
	equal(t, f.allocate("a", in("front")...), "front 10.1.0.3")
	static := stack.TaskAddress{Network: "front", IPv4: "10.1.0.2"}
	f.refused("b", "taken by service s/db", static)
	got, err := f.Allocate("c", "s/db", []stack.TaskAddress{static})
	if err != nil || text(got) != "front 10.1.0.2" {
		t.Fatal(got, err)
	}
	f.refused("b", "taken by c", static)
	f.Release("c")
	f.refused("b", "taken by service s/db", static)
	f.put(state.Change{Delete: &state.Key{Table: state.TableService, Name: "s/db"}})
	equal(t, f.allocate("b", static), "front 10.1.0.2")
}

// Releasing a reservation clears the cached exhaustion error.
func TestAddressesThatWereKeptAreFree(t *testing.T) {
	f := newFixture(t)
	db := stack.Service{Name: "db", Container: stack.ContainerSpec{Networks: []stack.Attachment{{Network: "front", IPv4: "10.1.0.2"}}}}
	f.put(state.Change{Stack: &state.Stack{Name: "s"}},
		state.Change{Service: &state.ServiceChange{Service: state.Service{Stack: "s", Name: "db", Spec: db}, NewVersion: true}})
	f.put(network("front", "10.1.0.0/30", ""))
	f.refused("a", "(2 taken) exhausted", in("front")...)
	f.put(state.Change{Delete: &state.Key{Table: state.TableService, Name: "s/db"}})
	equal(t, f.allocate("a", in("front")...), "front 10.1.0.2")
}

func TestHostPortsAreChosenOnce(t *testing.T) {
	f := newFixture(t)
	publish := func(name string, ports ...stack.Port) string {
		spec := stack.Service{Name: name, Container: stack.ContainerSpec{Ports: ports}}
		f.put(state.Change{Service: &state.ServiceChange{Service: state.Service{Stack: "s", Name: name, Spec: spec}, NewVersion: true}})
		sv := f.store.Snapshot().Service("s", name)
		got, err := f.AllocatePorts("s/"+name, &sv.Spec, sv.Ports)
		if err != nil {
			return err.Error()
		}
		f.put(state.Change{Given: &state.GivenChange{Stack: "s", Name: name, Ports: got}})
		return fmt.Sprint(got)
	}
	equal(t, publish("fixed", stack.Port{HostPort: 30001, ContainerPort: 80}, stack.Port{HostPort: 8001, Mode: "host", ContainerPort: 80}), "[]")
	equal(t, publish("a", stack.Port{ContainerPort: 80}, stack.Port{ContainerPort: 81}), "[30000 30002]")
	equal(t, publish("b", stack.Port{ContainerPort: 80}, stack.Port{ContainerPort: 53, Protocol: "udp"}), "[30003 30000]")
	equal(t, publish("c", stack.Port{HostPort: 8000, HostPortEnd: 8002, ContainerPort: 80}), "[8000]")
	equal(t, publish("d", stack.Port{HostPort: 8000, HostPortEnd: 8002, ContainerPort: 80}), "[8002]")
	equal(t, publish("a", stack.Port{ContainerPort: 80}), "[30000]") // keeps what it has
	equal(t, publish("e", stack.Port{HostPort: 8000, HostPortEnd: 8002, ContainerPort: 80}),
		`container port 80: host ports 8000 to 8002/tcp exhausted: all are published by services: publish fewer, or name a port or a wider range (ports: "20000-20999:80")`)
	f.put(state.Change{Delete: &state.Key{Table: state.TableService, Name: "s/c"}})
	equal(t, publish("e", stack.Port{HostPort: 8000, HostPortEnd: 8002, ContainerPort: 80}), "[8000]")
}
