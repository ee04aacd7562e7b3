package node

import (
	"maps"
	"slices"
	"sync"
)

// problemSet holds a node's current problems by the part that found them. The zero
// value is empty.
type problemSet struct {
	mu       sync.Mutex
	bySource map[string][]string // guarded by mu
}

// set replaces the problems of a source and reports whether they changed.
func (s *problemSet) set(source string, problems []string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Equal(s.bySource[source], problems) {
		return false
	}
	if s.bySource == nil {
		s.bySource = map[string][]string{}
	}
	s.bySource[source] = slices.Clone(problems)
	return true
}

func (s *problemSet) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Concat(slices.Collect(maps.Values(s.bySource))...)
}

// SetProblems replaces the problems that one source has found on this node, and tells
// the leader. Each reads "short label: explanation and remedy"; `dhow node ls` shows the
// label. The managers store every change, so the text must not hold times or counters.
func (n *Node) SetProblems(source string, problems ...string) {
	if n.problems.set(source, problems) {
		n.Moved()
	}
}

// Problems returns what all sources have passed to SetProblems, sorted.
func (n *Node) Problems() []string { return sanitizeProblems(n.problems.all()) }
