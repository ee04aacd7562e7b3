package node

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/stack"
)

// A promoted manager replays the log from its start. Meanwhile it must not take the
// nodes that joined later for strangers. An old mark holds the replay at such a point.
func TestAManagerThatIsBehindKnowsTheNodes(t *testing.T) {
	var token string
	one, two := joined(t, func(s cluster.Swarm) string { token = s.WorkerToken; return s.ManagerToken })
	two.until("the state", func() bool { return len(two.node.Manager().Peers()) == 1 })
	mark := filepath.Join(two.node.stateDir(), "mark")
	old, err := os.ReadFile(mark)
	if err != nil {
		t.Fatal(err)
	}
	three := newHost(t, loopback(3))
	if err := three.node.Join(t.Context(), cluster.JoinOptions{Listen: three.listen(), Remotes: []string{one.listen()}, Token: token}); err != nil {
		t.Fatal(err)
	}
	late := three.node.Self()
	two.until("the third node", func() bool { v, _ := two.node.View(); return len(v.Nodes) == 3 })
	for _, h := range []*host{three, two, one} {
		h.stop()
	}
	if err := os.WriteFile(mark, old, 0o600); err != nil {
		t.Fatal(err)
	}
	two.start()

	m, ms := two.node.Manager(), two.node.current()
	if _, listed := m.RoleOf(late); listed || !m.Known() {
		t.Fatalf("the manager should have a state without the third node: state %v, listed %v", m.Known(), listed)
	}
	if err := ms.authorize(identity.Peer{Cluster: ms.cluster, Node: late}, port.ProtoHTTP); err != nil {
		t.Error(err)
	}
	if err := ms.authorize(identity.Peer{Cluster: ms.cluster, Node: "stranger"}, port.ProtoHTTP); err == nil {
		t.Error("a stranger is admitted")
	}
	if !two.node.MayAsk(late) {
		t.Error("the third node may not forward requests")
	}
	if peers := ms.peers(); !slices.ContainsFunc(peers, func(p stack.Peer) bool { return p.ID == late }) {
		t.Errorf("peers: %+v", peers)
	}
}
