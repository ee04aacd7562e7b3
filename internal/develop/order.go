package develop

import (
	"slices"
	"strings"

	"github.com/dhow-project/dhow/stack"
)

// Order is what changes ask of the containers of a service.
type Order struct {
	Files   []File // by target, each once
	Restart bool
	Exec    []*stack.Hook
	Rebuild bool
}

// File is a path of this machine, which may have gone, and its place in a container.
type File struct{ Host, Target string }

func (o Order) empty() bool {
	return len(o.Files) == 0 && !o.Restart && len(o.Exec) == 0 && !o.Rebuild
}

// merge combines two orders.
func (o Order) merge(other Order) Order {
	byTarget := func(a, b File) int { return strings.Compare(a.Target, b.Target) }
	files := append(slices.Clone(other.Files), o.Files...) // of two for one target the later rule's counts
	slices.SortStableFunc(files, byTarget)
	files = slices.CompactFunc(files, func(a, b File) bool { return a.Target == b.Target })
	out := Order{Files: files, Restart: o.Restart || other.Restart, Rebuild: o.Rebuild || other.Rebuild, Exec: slices.Clone(o.Exec)}
	for _, h := range other.Exec {
		if !slices.Contains(out.Exec, h) {
			out.Exec = append(out.Exec, h)
		}
	}
	return out
}
