package overlaynet_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/overlaynet"
	"github.com/dhow-project/dhow/overlaynet/datapath"
	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/stack"
)

// successor is a daemon that finds one container running in the networks a, b and c.
type successor struct {
	*overlaynet.Manager
	fakeKernel *kernel
	names      *watchedNames
	rules      *refusingRules
	have       []overlaynet.Restored
}

func newSuccessor(t *testing.T, refused ...string) successor {
	src := newSource(span("a", 1), span("b", 2), span("c", 3), bridgeNet("new", "10.70.9.0/24"))
	src.cluster(2)
	sb := overlaynet.Sandbox{ID: "c1", DNSNames: []string{"c1"}}
	for i, name := range []string{"a", "b", "c"} {
		sb.Attachments = append(sb.Attachments, stack.Attachment{Network: name, Given4: fmt.Sprintf("10.70.%d.21", i+1)})
		src.edit(name, func(d *stack.Directory) { d.Services = []stack.ServiceAddress{{Service: "shop/" + name}} })
	}
	c, err := newKernel().manager(t, src).Connect(t.Context(), sb)
	must(t, err)
	k := newKernel()
	names, rules := &watchedNames{fakeNames: fakeNames{k}}, &refusingRules{fakeRules: fakeRules{k}, refused: refused}
	m := overlaynet.New(overlaynet.Options{RunDir: "/run/dhow", Source: src, Links: fakeLinks{k}, Names: names, Rules: rules, Ports: fakePorts{k}})
	return successor{m, k, names, rules, []overlaynet.Restored{{Sandbox: sb, Connected: *c}}}
}

func (s successor) start(t *testing.T, network string) error {
	_, err := s.Connect(t.Context(), overlaynet.Sandbox{ID: "in-" + network, Attachments: on(network)})
	return err
}

type watchedNames struct {
	fakeNames
	records []int // how many there were when each listener opened
}

func (n *watchedNames) Listen(z desired.Zone) (map[netip.Addr]uint16, error) {
	n.records = append(n.records, len(n.applied.hosts)+len(n.applied.services))
	return n.fakeNames.Listen(z)
}

type refusingRules struct {
	fakeRules
	refused []string // names of networks
	tables  []string // the networks after each accepted transaction
}

func (r *refusingRules) Apply(ctx context.Context, c datapath.Change) error {
	if slices.ContainsFunc(r.refused, func(name string) bool { return c.Segments["id-"+name] != nil }) {
		return errors.New("overlapping interval")
	}
	err := r.fakeRules.Apply(ctx, c)
	if err == nil {
		r.tables = append(r.tables, r.table())
	}
	return err
}

func (r *refusingRules) table() string {
	return strings.ReplaceAll(strings.Join(slices.Sorted(maps.Keys(r.applied.ruled)), " "), "id-", "")
}

// A resolver that listened earlier would refuse running containers, or deny live names.
func TestRestoreListensAfterAllRecords(t *testing.T) {
	for _, call := range []string{"nothing", "SetSegment", "SetSandbox", "Apply"} {
		s := newSuccessor(t)
		s.fakeKernel.failing(call, errors.New("no"))
		if err := s.Restore(t.Context(), s.have); (err == nil) != (call == "nothing") {
			t.Errorf("%s fails: %v", call, err)
		}
		if want := []int{6, 6, 6}; !slices.Equal(s.names.records, want) {
			t.Errorf("%s fails: listeners opened with %v records, want %v", call, s.names.records, want)
		}
	}
}

func TestRestoreLeavesOutRefusedNetworks(t *testing.T) {
	for refused, accepted := range map[string]string{"b": "a c", "a b": "c", "a b c": ""} {
		t.Run(refused, func(t *testing.T) {
			s := newSuccessor(t, strings.Fields(refused)...)
			if err := s.Restore(t.Context(), s.have); err == nil || !strings.Contains(err.Error(), "network b: overlapping") {
				t.Errorf("restore: %v", err)
			}
			if s.rules.table() != accepted || refused == "b" && len(s.rules.tables) != 1 {
				t.Errorf("tables %q, want %q", s.rules.tables, accepted)
			}
			must(t, s.start(t, "new"))
			if s.start(t, "b") == nil {
				t.Error("a container started in a network without rules")
			}
			s.rules.refused = nil
			must(t, s.Set(t.Context(), overlaynet.Config{Sandboxes: s.have})) // repairs
			if got := s.rules.table(); got != "a b c" {
				t.Errorf("table %q after a repair", got)
			}
			must(t, s.start(t, "b"))
		})
	}
}

// The first transaction replaces the table, also if a start causes it.
func TestAStartAfterAFailedRestoreKeepsAllNetworks(t *testing.T) {
	for _, network := range []string{"new", "b"} {
		s := newSuccessor(t)
		s.fakeKernel.failing("Apply", errors.New("no"))
		if s.Restore(t.Context(), s.have) == nil {
			t.Fatal("no error")
		}
		s.fakeKernel.failing("Apply", nil)
		must(t, s.start(t, network))
		if s.rules.tables[0] != "a b c" {
			t.Errorf("start in %s: tables %q", network, s.rules.tables)
		}
	}
}
