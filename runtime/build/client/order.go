package client

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/stack"
)

// servicePrefix marks a context that another build of the order makes.
const servicePrefix = "service:"

// needs names the builds whose images b copies from or begins with.
func needs(b stack.Build) []string {
	var out []string
	for _, from := range b.Contexts {
		if name, ok := strings.CutPrefix(from, servicePrefix); ok {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// sortBuilds lists the builds so that each comes after those that it needs.
func sortBuilds(builds map[string]stack.Build) ([]string, error) {
	var out, way []string
	done := map[string]bool{}
	var visit func(name string) error
	visit = func(name string) error {
		if i := slices.Index(way, name); i >= 0 {
			return fmt.Errorf("services build on each other in a circle: %s", strings.Join(append(way[i:], name), " on "))
		}
		if done[name] {
			return nil
		}
		way = append(way, name)
		for _, n := range needs(builds[name]) {
			if _, ok := builds[n]; !ok {
				return fmt.Errorf("service %s builds on service %s, which has no build of its own", name, n)
			}
			if err := visit(n); err != nil {
				return err
			}
		}
		way, done[name] = way[:len(way)-1], true
		out = append(out, name)
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(builds)) {
		if err := visit(name); err != nil {
			return nil, err
		}
	}
	return out, nil
}
