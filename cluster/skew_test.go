package cluster

import (
	"testing"

	"github.com/dhow-project/dhow/stack"
)

func TestTheMinorityIsBlamedForASkew(t *testing.T) {
	// A character per node, the leader first: x has the problem, d is down.
	for reported, want := range map[string]string{".x": ".x", ".x.": ".x.", ".xx": "x..", ".xx.": ".xx.", ".xxd": "x..."} {
		var nodes []*stack.Node
		for _, r := range reported {
			n := &stack.Node{Down: r == 'd', Problems: []string{"another"}}
			if r == 'x' {
				n.Problems = append(n.Problems, SkewLabel+"ahead")
			}
			nodes = append(nodes, n)
		}
		for i, n := range nodes {
			got := countSkews(nodes).attribute(NodeStatus{Node: *n, Leader: i == 0}).Problems
			if got[0] != "another" || (len(got) == 2) != (want[i] == 'x') {
				t.Errorf("%s, node %d: %q", reported, i, got)
			}
		}
	}
}
