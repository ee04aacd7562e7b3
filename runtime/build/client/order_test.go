package client

import (
	"slices"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/stack"
)

func on(services ...string) stack.Build {
	b := stack.Build{Contexts: map[string]string{"files": "/srv/files"}}
	for _, s := range services {
		b.Contexts["from-"+s] = servicePrefix + s
	}
	return b
}

func TestSequence(t *testing.T) {
	for _, c := range []struct {
		name   string
		builds map[string]stack.Build
		want   string // or a part of the error
	}{
		{"none needs another", map[string]stack.Build{"b": on(), "a": on()}, "a b"},
		{"bases come first", map[string]stack.Build{"a": on("z"), "m": on("a", "z"), "z": on()}, "z a m"},
		{"a circle", map[string]stack.Build{"a": on("b"), "b": on("c"), "c": on("b")}, "circle: b on c on b"},
		{"itself", map[string]stack.Build{"a": on("a")}, "circle: a on a"},
		{"one that is not built", map[string]stack.Build{"a": on("db")}, "service a builds on service db, which has no build"},
	} {
		got, err := sortBuilds(c.builds)
		if err != nil && strings.Contains(err.Error(), c.want) {
			continue
		}
		if err != nil || !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: %v, %v; want %s", c.name, got, err, c.want)
		}
	}
}
