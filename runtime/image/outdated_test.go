package image

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/core/images"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/image/lend"
)

func TestOutdated(t *testing.T) {
	a := StackAnswer{Wanted: map[string]string{"kept": "shop"}, Stacks: []string{"shop"}}
	for name, c := range map[string]struct {
		image retention
		gone  bool
	}{
		"of no revision any more":       {retention{id: "old", used: "shop"}, true},
		"of a kept revision":            {retention{id: "kept", used: "shop"}, false},
		"a container has it":            {retention{id: "old", used: "shop", users: 1}, false},
		"a person gave it a name":       {retention{id: "old", used: "shop", byHand: true}, false},
		"no stack ever had it":          {retention{id: "old"}, false},
		"its stack was taken down":      {retention{id: "old", used: "gone"}, false},
		"replaced by a later build":     {retention{id: "old", replaced: true}, true},
		"replaced, and of a revision":   {retention{id: "kept", used: "gone", replaced: true}, false},
		"now another stack's, not ours": {retention{id: "kept", used: "gone"}, false},
	} {
		if got := outdated([]retention{c.image}, a); (len(got) == 1) != c.gone {
			t.Errorf("%s: gone %v, want %v", name, got, c.gone)
		}
	}
}

// stacks is what a cluster wants, by the tag of the image.
type stacks struct {
	wanted map[string]string
	err    error
}

func (s *stacks) ask(_ context.Context, q StackQuestion) (StackAnswer, error) {
	a := StackAnswer{Wanted: map[string]string{}, Stacks: q.Stacks}
	for id, keys := range q.Images {
		for _, k := range keys {
			if st := s.wanted[k]; st != "" {
				a.Wanted[id] = st
			}
		}
	}
	return a, s.err
}

// Deployments come and go under one name; what somebody named is left alone.
func TestClearOutdated(t *testing.T) {
	want := &stacks{wanted: map[string]string{}}
	s := newStore(t, func(c *Config) { c.Stacks = want.ask })
	var ids []string
	deploy := func(content string) {
		t.Helper()
		load(t, s, simple("app", content))
		ids = append(ids, get(t, s, "app").ID)
		want.wanted = map[string]string{}
		for _, id := range ids[max(0, len(ids)-2):] { // two revisions are kept
			want.wanted[id] = "shop"
		}
		if _, err := s.ClearOutdated(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	has := func(what string, want ...string) {
		t.Helper()
		list, err := s.List(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, i := range list {
			got = append(got, i.ID)
		}
		slices.Sort(got)
		if want = sorted(want); !slices.Equal(got, want) {
			t.Errorf("%s: images %q, want %q", what, got, want)
		}
	}
	load(t, s, simple("mine", "m"))
	load(t, s, simple("mine", "n")) // the first one has no name now, and was never deployed
	mine := []string{get(t, s, "mine").ID}
	list, _ := s.List(t.Context())
	for _, i := range list {
		if i.ID != mine[0] {
			mine = append(mine, i.ID)
		}
	}
	deploy("1")
	deploy("2")
	has("two deployments", append(ids[:2:2], mine...)...)
	deploy("3")
	has("three deployments", append(ids[1:3:3], mine...)...)
	if err := s.Tag(t.Context(), ids[1], "keep:1"); err != nil {
		t.Fatal(err)
	}
	deploy("4")
	deploy("5")
	has("one has a name of somebody's own", append([]string{ids[1], ids[3], ids[4]}, mine...)...)

	if _, err := s.Prune(t.Context(), true, nil); err != nil {
		t.Fatal(err)
	}
	has("a prune keeps revisions", ids[3], ids[4])
	want.err = errors.New("nobody leads")
	if _, err := s.ClearOutdated(t.Context()); err == nil {
		t.Error("cleared without asking")
	}
	want.wanted = nil
	if _, err := s.Prune(t.Context(), true, nil); err != nil {
		t.Fatal(err)
	}
	has("a prune without an answer keeps what stacks had", ids[3], ids[4])
	want.err = nil
	if _, err := s.Prune(t.Context(), true, nil); err != nil {
		t.Fatal(err)
	}
	wantEmpty(t, s)
}

// What an up has pulled goes by its name too; a pull by hand makes it somebody's.
func TestWhoKeepsAName(t *testing.T) {
	s := newStore(t, nil)
	load(t, s, simple("mine", "a"))
	ctx := s.context(t.Context())
	f, err := s.find(ctx, "mine", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name         string
		made, pinned bool
		hand         bool
	}{
		{"mine", true, false, true}, {"mine", false, true, true}, // it was loaded by hand
		{"up", true, false, false}, {"task", false, true, false},
		{"up", false, false, true}, {"task", false, false, true},
	} {
		n := named{record: "docker.io/library/" + c.name + ":latest", target: f.record.Target, made: c.made, pinned: c.pinned}
		if err := s.setNames(ctx, []named{n}); err != nil {
			t.Fatal(err)
		}
		if f, err := s.find(ctx, c.name, ""); err != nil || byHand(f.record) != c.hand {
			t.Errorf("%+v: %+v, %v", c, f, err)
		}
	}
	// That a registry has it is true of the image, whoever names it.
	rare := func() bool {
		list, err := s.List(ctx)
		if err != nil || len(list) != 1 {
			t.Fatalf("%+v, %v", list, err)
		}
		return list[0].Rare
	}
	if !rare() {
		t.Error("a loaded image is held for one of a registry")
	}
	for _, o := range []origin{registryOrigin, nodeOrigin, ownOrigin} {
		if err := s.setNames(ctx, []named{{record: "docker.io/library/up:latest", target: f.record.Target, origin: o}}); err != nil {
			t.Fatal(err)
		}
		if rare() {
			t.Errorf("%s: it is forgotten that a registry has it", o)
		}
	}
}

// A copy that a node got from another is as rare as that one.
func TestRareImagesOfOtherNodes(t *testing.T) {
	n := newNodes(t, "a", "b")
	load(t, n.by["a"].Store, simple("app", "a"))
	if _, err := n.by["b"].Pull(t.Context(), "app", runtime.PullOptions{Anywhere: true}); err != nil {
		t.Fatal(err)
	}
	if list, err := n.by["b"].List(t.Context()); err != nil || len(list) != 1 || !list[0].Rare {
		t.Errorf("%+v, %v", list, err)
	}
}

// TestReplaced: what was built for a stack goes an hour after a later build took
// its name, also when it was never deployed.
func TestReplaced(t *testing.T) {
	s := newStore(t, nil)
	ctx := s.context(t.Context())
	load(t, s, simple("one", "1"), simple("two", "2"))
	old := get(t, s, "one").ID
	for _, name := range []string{"one", "two"} {
		f, err := s.find(ctx, name, "")
		if err != nil {
			t.Fatal(err)
		}
		built := images.Image{Name: "docker.io/library/shop-web:latest", Target: f.record.Target, Labels: map[string]string{lend.ForStack: "true"}}
		if _, err := (lentNames{s}).Set(ctx, built); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Remove(ctx, name, false, false); err != nil {
			t.Fatal(err)
		}
	}
	groups, err := s.groups(ctx)
	if err != nil || len(groups) != 2 {
		t.Fatalf("%d images, %v", len(groups), err)
	}
	for _, g := range groups {
		id, now := g.image.info.ID, time.Now()
		if g.standing(0, now).replaced || g.standing(0, now.Add(2*replacedFor)).replaced != (id == old) {
			t.Errorf("%s, the first was %s: %+v", id, old, g.standing(0, now.Add(2*replacedFor)))
		}
	}
}
