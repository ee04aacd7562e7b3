package image

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/opencontainers/go-digest"

	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
)

// Each deployment leaves an image behind on every node that ran it. This file
// clears those that no kept revision of its stack has any more.

// StackQuestion asks which images stacks want.
type StackQuestion struct {
	Images map[string][]string `json:"images,omitempty"` // by ID: all digests and names that a stack may know it by
	Stacks []string            `json:"stacks,omitempty"` // of which it is asked whether they exist
}

// StackAnswer says which images a stack has, now or in a revision that is kept.
type StackAnswer struct {
	Wanted map[string]string `json:"wanted,omitempty"` // one such stack, by the image's ID
	Stacks []string          `json:"stacks,omitempty"` // those that exist
}

// retention is what decides whether an image stays.
type retention struct {
	id     string
	users  int // containers
	byHand bool
	used   string // the stack that had it; "": none that is known
	// replaced: built for a stack, and without a name since a later build took it, an hour ago.
	replaced bool
}

// replacedFor is how long an image without a name waits for the deployment that it was built for.
const replacedFor = time.Hour

// outdated chooses the images that deployments have left behind: brought by
// nobody but them, used by a stack that goes on with others, and in none of its
// revisions any more. The images of a stack that was taken down stay for its next
// up; those that later builds have replaced do not, deployed or not: a machine
// that only builds would fill up.
func outdated(list []retention, a StackAnswer) (ids []string) {
	for _, i := range list {
		if i.users == 0 && !i.byHand && a.Wanted[i.id] == "" && (i.replaced || slices.Contains(a.Stacks, i.used)) {
			ids = append(ids, i.id)
		}
	}
	slices.Sort(ids)
	return ids
}

// standing of an image. A name keeps it when a person gave it; an image without
// one is nobody's.
func (g *group) standing(users int, now time.Time) retention {
	st := retention{id: g.image.info.ID, users: users, replaced: true}
	for _, r := range g.records {
		named := !strings.HasPrefix(r.Name, danglingPrefix)
		st.byHand = st.byHand || named && byHand(r)
		st.replaced = st.replaced && !named && r.Labels[madeLabel] != "" && now.Sub(r.CreatedAt) > replacedFor
		if st.used == "" {
			st.used = r.Labels[usedLabel]
		}
	}
	return st
}

// askStacks asks which of the images stacks want.
func (s *Store) askStacks(ctx context.Context, groups []*group) (StackAnswer, error) {
	q := StackQuestion{Images: map[string][]string{}}
	for _, g := range groups {
		img := g.describe()
		keys := append([]string{img.ID, img.Manifest}, img.Tags...)
		for _, r := range g.records {
			keys = append(keys, r.Target.Digest.String())
			if used := r.Labels[usedLabel]; used != "" {
				q.Stacks = append(q.Stacks, used)
			}
		}
		q.Images[img.ID] = keys
	}
	slices.Sort(q.Stacks)
	q.Stacks = slices.Compact(q.Stacks)
	return s.cfg.Stacks(ctx, q)
}

// keptFor are the images that a prune leaves to stacks. Without an answer from
// the cluster these are all that a stack had when it was last asked.
func (s *Store) keptFor(ctx context.Context, groups map[digest.Digest]*group) map[string]bool {
	kept := map[string]bool{}
	if s.cfg.Stacks == nil {
		return kept
	}
	list := slices.Collect(maps.Values(groups))
	a, err := s.askStacks(ctx, list)
	if err != nil {
		s.log.Warn("a prune keeps all images that stacks have had, as the cluster does not tell which they need", "error", err)
	}
	for _, g := range list {
		st := g.standing(0, wallclock.Now())
		kept[st.id] = a.Wanted[st.id] != "" || err != nil && st.used != ""
	}
	return kept
}

// ClearOutdated removes the images that deployments have left behind, and
// remembers which ones stacks want now. Nothing happens while the cluster does
// not answer.
func (s *Store) ClearOutdated(ctx context.Context) (runtime.PruneReport, error) {
	ctx = s.context(ctx)
	groups, err := s.groups(ctx)
	if err != nil || s.cfg.Stacks == nil || len(groups) == 0 {
		return runtime.PruneReport{}, err
	}
	a, err := s.askStacks(ctx, slices.Collect(maps.Values(groups)))
	if err != nil {
		return runtime.PruneReport{}, fmt.Errorf("ask which images stacks want: %w", err)
	}
	inUse, err := s.inUse()
	if err != nil {
		return runtime.PruneReport{}, err
	}
	var list []retention
	byID := map[string]*group{}
	for _, g := range groups {
		byID[g.image.info.ID] = g
		list = append(list, g.standing(len(inUse[g.image.info.ID]), wallclock.Now()))
	}
	var removals []removal
	for _, id := range outdated(list, a) {
		removals = append(removals, removal{image: byID[id].image, records: byID[id].records})
	}
	marked := s.markUsed(ctx, byID, a.Wanted)
	if len(removals) == 0 {
		return runtime.PruneReport{}, marked
	}
	report, err := s.drop(ctx, removals)
	return report, errors.Join(marked, err)
}

// markUsed writes on the names of images which stack has them.
func (s *Store) markUsed(ctx context.Context, byID map[string]*group, wanted map[string]string) error {
	news := map[string]images.Image{}
	for id, stack := range wanted {
		if g := byID[id]; g != nil {
			for _, r := range g.records {
				if r.Labels[usedLabel] == stack {
					continue
				}
				if r.Labels = maps.Clone(r.Labels); r.Labels == nil {
					r.Labels = map[string]string{}
				}
				r.Labels[usedLabel] = stack
				news[r.Name] = r
			}
		}
	}
	if len(news) == 0 {
		return nil
	}
	err := s.names(ctx, func(ctx context.Context, all map[string]images.Image) error {
		for name, r := range news {
			if now, ok := all[name]; !ok || now.Target.Digest != r.Target.Digest || byHand(now) != byHand(r) {
				continue // it has changed in the meantime: the next look marks it
			}
			if _, err := s.images.Update(ctx, r, "labels"); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("remember which stacks have images: %w", err)
	}
	return nil
}
