package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/stack"
)

// SkewLabel starts the problem of a node whose clock differs from the leader's.
const SkewLabel = "clock differs: "

func isSkew(problem string) bool { return strings.HasPrefix(problem, SkewLabel) }

// skewCount counts the nodes that are up, and those of them that report a skew.
type skewCount struct{ up, skewed int }

func countSkews(nodes []*stack.Node) (c skewCount) {
	for _, n := range nodes {
		if n.Down {
			continue
		}
		c.up++
		if slices.ContainsFunc(n.Problems, isSkew) {
			c.skewed++
		}
	}
	return c
}

// attribute moves the problem to the leader if most nodes disagree with its clock.
func (c skewCount) attribute(s NodeStatus) NodeStatus {
	if 2*c.skewed <= c.up {
		return s
	}
	s.Problems = slices.DeleteFunc(slices.Clone(s.Problems), isSkew)
	if s.Leader {
		s.Problems = append(s.Problems, fmt.Sprintf("%s%d of %d nodes disagree with this node's clock; check it, and then theirs, with `timedatectl`", SkewLabel, c.skewed, c.up))
	}
	return s
}
