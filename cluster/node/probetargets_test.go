package node

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/stack"
)

func TestProbeNeighboursAreFewAndMutual(t *testing.T) {
	for _, live := range []int{1, 2, 3, 4, 5, 6, 20, 300} {
		var v dispatch.View
		for i := range 2 * live {
			v.Nodes = append(v.Nodes, dispatch.Node{ID: fmt.Sprintf("%04d", i), Down: i%2 == 1, MTU: 1500, Role: stack.RoleWorker})
		}
		v.Nodes[0].Role, v.Nodes[1].MTU = stack.RoleManager, 1400
		for i := 0; i < len(v.Nodes); i += 2 {
			got := probeTargets(v, v.Nodes[i].ID)
			if len(got.Neighbours) != min(live-1, 2*probeReach) || got.MTU != 1400 {
				t.Fatalf("%d live nodes: %+v", live, got)
			}
			for _, n := range got.Neighbours {
				if other, _ := v.Node(n.ID); other.Down || !slices.Contains(probeTargets(v, n.ID).Neighbours, got.Self) {
					t.Fatalf("%d live nodes: %s probes %s, which is down or does not probe it", live, got.Self.ID, n.ID)
				}
			}
			nearManager := i == 0 || slices.Contains(got.Neighbours, probeNode(v, v.Nodes[0]))
			if want := !nearManager && len(v.Nodes) <= maxFallbackNodes; (len(got.Fallback) == 1) != want {
				t.Fatalf("%d live nodes: %s falls back on %v", live, got.Self.ID, got.Fallback)
			}
		}
	}
}
