package dispatch

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/dhow-project/dhow/stack"
)

// sampleCore has records of every type for node "n". Release e806ba3 wrote the
// files in testdata from this state. Do not regenerate them.
func sampleCore() *fakeCore {
	core := newCore()
	st, svc := &stack.Stack{Name: "shop"}, &stack.Service{Name: "web"}
	a := task("t1", svc, st)
	a.Secrets, a.Configs = map[string][]byte{"key": []byte("hush")}, map[string][]byte{"conf": []byte("open")}
	a.Auth = &stack.RegistryAuth{Username: "user", Password: "password"}
	core.place("n", a, task("t2", svc, st))
	core.setView(View{Cluster: "c1", Keys: [][]byte{[]byte("key")}, Nodes: []Node{{ID: "n"}}, Networks: []stack.Network{{Name: "net"}}})
	core.setDirectory("net", directory(17))
	core.setDirectory("", &stack.Directory{Published: []stack.Published{{Service: "shop/web"}}})
	core.subscribe("n", "", "net")
	return core
}

func released[T any](t *testing.T, name string) (v T) {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name)
	must(t, err)
	must(t, json.Unmarshal(data, &v))
	return v
}

func TestANodeUnderstandsAReleasedLeader(t *testing.T) {
	r := newReplica()
	b, err := decodeBatch(released[[]*update](t, "updates.json")...)
	must(t, err)
	must(t, r.apply(b, 1))
	checkReplica(t, sampleCore(), r)

	// Its next hello is that of a released node, so either leader skips the same records.
	h := &hello{Protocol: protocol}
	r.fillHello(h)
	if diff := cmp.Diff(released[*hello](t, "hello.json"), h, cmpopts.SortSlices(strings.Compare)); diff != "" {
		t.Error(diff)
	}
}

func TestAReleasedCacheOpens(t *testing.T) {
	c := NewClient(ClientConfig{Node: "n", Cluster: "c1", Cache: "testdata/cache.json"})
	checkReplica(t, redactedCore{sampleCore()}, c.replica)
	newLink(t, sampleCore(), c.replica).sync()
	checkReplica(t, sampleCore(), c.replica)
}

// A record from a newer leader counts in the digest, or it would be sent in every session.
func TestARecordOfAnUnknownTypeIsKept(t *testing.T) {
	u, err := unmarshal[*update]([]byte(`{"board":{"items":[{"key":"route/x","sum":7,"data":{}}]}}`))
	must(t, err)
	c, h := NewClient(ClientConfig{}), &hello{}
	must(t, idleSession(c).handleUpdate(u))
	c.replica.fillHello(h)
	if diff := cmp.Diff(table{"route/x": {sum: 7}}.digest(maxBuckets), h.Buckets); diff != "" {
		t.Error(diff)
	}
}
