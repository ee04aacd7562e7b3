package deploy

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/cluster/allocate"
	"github.com/dhow-project/dhow/cluster/seal"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// fixture is a Deployer on an in-memory store. It implements Writer and the
// interfaces of Environment, and traces the calls to them.
type fixture struct {
	*Deployer
	t      *testing.T
	store  *state.Store
	trace  []string
	digest string // what every image name resolves to
}

func newFixture(t *testing.T) *fixture {
	ring, err := seal.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	f, log := &fixture{t: t, store: state.New(), digest: "sha256:one"}, slog.New(slog.DiscardHandler)
	f.Deployer = New(Config{
		Node: "a", Store: f.store, Writer: f, Vault: vault.New(ring, log), Log: log,
		Networks:    allocate.Allocator{NewID: rand.Text, Log: log},
		Environment: Environment{Ports: f, Resolver: f, Volumes: f},
	})
	if _, err := f.Propose(t.Context(), []state.Change{{Cluster: &state.Cluster{ID: "c", Open: true, Format: state.Format}}, {Node: &stack.Node{ID: "a"}}}); err != nil {
		t.Fatal(err)
	}
	f.trace = nil
	return f
}

func (f *fixture) Lock(context.Context) error {
	f.trace = append(f.trace, "lock")
	return nil
}

func (f *fixture) Unlock() { f.trace = append(f.trace, "unlock") }

func (f *fixture) Propose(_ context.Context, changes []state.Change) (uint64, error) {
	index := f.store.Snapshot().Index()
	if len(changes) == 0 {
		return index, nil
	}
	f.trace = append(f.trace, "write")
	return index + 1, f.store.Apply(index+1, state.Command{Changes: changes})
}

func (f *fixture) PortsTaken(_ context.Context, _ string, ports []stack.Port) ([]string, error) {
	f.trace = append(f.trace, "ports")
	if ports[0].HostPort == 22 {
		return []string{"port 22/tcp is in use"}, nil
	}
	return nil, nil
}

func (f *fixture) Resolve(context.Context, string, runtime.PullOptions) (stack.Pin, error) {
	f.trace = append(f.trace, "registry")
	return stack.Pin{Digest: f.digest}, nil
}

func (f *fixture) VolumeNames() (map[string]bool, error) {
	f.trace = append(f.trace, "volumes")
	return map[string]bool{}, nil
}

func (f *fixture) mustDeploy(req Request) {
	f.t.Helper()
	f.trace = nil
	if _, _, err := f.Deploy(f.t.Context(), req); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) expect(trace string) {
	f.t.Helper()
	if got := strings.Join(f.trace, " "); got != trace {
		f.t.Errorf("calls: %s\n want: %s", got, trace)
	}
}

// request is for a stack with a network, a secret and one service that publishes a port.
func request(name, image string, port uint16) Request {
	return Request{Stack: stack.Stack{
		Name:     name,
		Networks: map[string]stack.Network{"net": {Name: name + "_net", Key: "net", Subnets: []stack.Subnet{{CIDR: "10.1.0.0/24"}}}},
		Secrets:  map[string]stack.Secret{"key": {Name: name + "_key", Key: "key", Data: []byte("key of " + image)}},
		Services: map[string]stack.Service{"web": {Name: "web", Replicas: 1, Container: stack.ContainerSpec{
			Image:    image,
			Networks: []stack.Attachment{{Network: "net"}},
			Secrets:  []stack.FileRef{{Source: "key", Target: "/run/secrets/key"}},
			Ports:    []stack.Port{{HostPort: port, ContainerPort: 80}},
		}}},
	}}
}

func TestEachStageIsPassedOnce(t *testing.T) {
	f, req := newFixture(t), request("shop", "web:1", 80)
	req.DryRun = true
	f.mustDeploy(req)
	f.expect("ports registry lock volumes unlock")

	req.DryRun = false
	f.mustDeploy(req)
	f.expect("ports registry lock volumes write unlock")

	f.mustDeploy(req)
	f.expect("lock volumes unlock") // unchanged: no other machine is asked, nothing is written
	if !reflect.DeepEqual(req, request("shop", "web:1", 80)) {
		t.Errorf("the caller's request was modified: %+v", req)
	}
}

func TestARefusalIsGivenOnceAndStoresNothing(t *testing.T) {
	_, badConstraint := stack.ParseConstraint("nonsense")
	for _, c := range []struct {
		stage string
		kind  error
		text  string
		spoil func(*Request, *stack.Service)
	}{
		{"check", runtime.ErrInvalid, badConstraint.Error(), func(_ *Request, web *stack.Service) { web.Deploy.Constraints = []string{"nonsense"} }},
		{"check", runtime.ErrConflict, "node a: port 22/tcp is in use", func(_ *Request, web *stack.Service) { web.Container.Ports[0].HostPort = 22 }},
		{"plan", runtime.ErrConflict, "no such service", func(r *Request, _ *stack.Service) { r.Options.Services = []string{"db"} }},
		{"plan", runtime.ErrInvalid, "one node takes at most", func(_ *Request, web *stack.Service) { web.Replicas = stack.NodeTasks + 1 }},
		{"plan", runtime.ErrConflict, "service web of stack blog", func(_ *Request, web *stack.Service) { web.Container.Ports[0].HostPort = 81 }},
		{"plan", runtime.ErrInvalid, "no such device", func(r *Request, _ *stack.Service) {
			r.Found = &stack.Findings{Services: map[string]stack.Problems{"web": {{Msg: "no such device"}}}}
		}},
		{"record", runtime.ErrConflict, "taken by stack blog", func(r *Request, _ *stack.Service) {
			r.Stack.Secrets["key"] = stack.Secret{Name: "blog_key", Key: "key", Data: []byte("x")}
		}},
	} {
		t.Run(c.stage+"/"+c.text, func(t *testing.T) {
			f, req := newFixture(t), request("shop", "web:1", 80)
			f.mustDeploy(request("blog", "web:1", 81))
			web := req.Stack.Services["web"]
			c.spoil(&req, &web)
			req.Stack.Services["web"] = web
			for _, req.DryRun = range []bool{true, false} {
				f.trace = nil
				_, _, err := f.Deploy(t.Context(), req)
				if !errors.Is(err, c.kind) || strings.Count(err.Error(), c.text) != 1 || strings.Count(err.Error(), "stack shop: ") != 1 {
					t.Errorf("dry run %t: %v", req.DryRun, err)
				}
				if slices.Contains(f.trace, "write") || slices.Contains(f.trace, "unlock") == (c.stage == "check") {
					t.Errorf("dry run %t: calls: %v", req.DryRun, f.trace)
				}
			}
		})
	}
}

func TestRollbackAsksNoRegistry(t *testing.T) {
	f, first := newFixture(t), request("shop", "web:1", 80)
	first.Logins = vault.Logins{"docker.io": {Username: "me"}}
	f.mustDeploy(first)
	f.digest = "sha256:two"
	f.mustDeploy(request("shop", "web:2", 80))

	f.trace = nil
	p, _, err := f.Rollback(t.Context(), "shop", RollbackOptions{To: 1})
	if err != nil {
		t.Fatal(err)
	}
	f.expect("lock volumes write unlock")
	snap := f.store.Snapshot()
	web := snap.Service("shop", "web").Spec
	key, _ := f.cfg.Vault.Content(snap, vault.Secret, "shop_key", web.Container.Secrets[0].Sum)
	if p.Revision != 3 || snap.LastRevision("shop").Back != 1 || web.Container.Digest != "sha256:one" || string(key) != "key of web:1" {
		t.Errorf("revision %d, image %s, secret %q", p.Revision, web.Container.Digest, key)
	}
	if f.cfg.Vault.Login(snap.Stack("shop"), &web) == nil {
		t.Error("the credentials were lost")
	}
}

func TestNewCredentialsCreateNoRevision(t *testing.T) {
	f, req := newFixture(t), request("shop", "web:1", 80)
	f.mustDeploy(req)
	req.Logins = vault.Logins{"docker.io": {Username: "me"}, "unused.example": {Username: "me"}}
	f.mustDeploy(req)
	f.expect("lock volumes write unlock")
	f.mustDeploy(req)
	f.expect("lock volumes unlock")
	snap := f.store.Snapshot()
	if got := f.storedLogins(snap, "shop"); len(got) != 1 || got.For("web:1") == nil || len(snap.Revisions("shop")) != 1 {
		t.Errorf("credentials %v, %d revisions", got, len(snap.Revisions("shop")))
	}
}
