package node

import (
	"testing"

	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/stack"
)

// A new manager accepts its first state only from the managers named at admission,
// not from any holder of a manager certificate.
func TestAnEmptyManagerTakesItsStateFromKnownOnes(t *testing.T) {
	ms := &membership{n: &Node{machine: bootOn(t, t.TempDir(), "u")}, cluster: "c", node: "new", member: &memberRecord{Role: stack.RoleManager, Managers: []managerAddr{{ID: "m1"}, {ID: "m2"}}}}
	for _, c := range []struct {
		peer  identity.Peer
		proto string
		ok    bool
	}{
		{identity.Peer{Node: "m1", Cluster: "c", Role: stack.RoleManager}, port.ProtoRaft, true},
		{identity.Peer{Node: "m1", Cluster: "c", Role: stack.RoleWorker}, port.ProtoRaft, false},
		{identity.Peer{Node: "demoted", Cluster: "c", Role: stack.RoleManager}, port.ProtoRaft, false},
		{identity.Peer{Node: "demoted", Cluster: "c", Role: stack.RoleManager}, port.ProtoHTTP, true},
		{identity.Peer{Node: "m1", Cluster: "other", Role: stack.RoleManager}, port.ProtoHTTP, false},
	} {
		if err := ms.authorize(c.peer, c.proto); (err == nil) != c.ok {
			t.Errorf("%+v for %s: %v", c.peer, c.proto, err)
		}
	}
}
