package vault

import (
	"fmt"
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Store seals the files of s, which must have their sums, and drops versions that
// nothing refers to. changed lists the existing files that get another content.
func (vt *Vault) Store(snap *state.Snapshot, s stack.Stack) (changes []state.Change, changed []File, err error) {
	refs := &references{snap: snap}
	keep := map[[2]string]bool{}
	for _, f := range Files(s) {
		old := recordOf(snap, f.Kind, f.Spec.Name)
		switch {
		case f.Spec.External && (old == nil || old.gone):
			return nil, nil, fmt.Errorf("%s %s is external, and there is none of the name %s; make it with `dhow %s create %s FILE`: %w", f.Kind, f.Key, f.Spec.Name, f.Kind, f.Spec.Name, runtime.ErrNotFound)
		case f.Spec.External:
			continue
		case old != nil && !old.gone && old.stack == "":
			return nil, nil, fmt.Errorf("%s %s: one of the name %s was made by hand; use it with external: true, or remove it: %w", f.Kind, f.Key, f.Spec.Name, runtime.ErrConflict)
		case old != nil && !old.gone && old.stack != s.Name:
			return nil, nil, fmt.Errorf("%s %s: the name %s is taken by stack %s: %w", f.Kind, f.Key, f.Spec.Name, old.stack, runtime.ErrConflict)
		}
		keep[[2]string{f.Kind, f.Spec.Name}] = true
		now, err := vt.addVersion(old, s.Name, f, refs)
		if err != nil {
			return nil, nil, fmt.Errorf("%s %s: %w", f.Kind, f.Key, err)
		}
		if old == nil || !now.same(old) {
			changes = append(changes, now.store())
		}
		if old != nil && old.spec.Sum != f.Spec.Sum {
			changed = append(changed, f)
		}
	}
	for _, r := range recordsOf(snap, s.Name) {
		if !keep[[2]string{r.kind, r.name}] {
			changes = append(changes, r.retire(refs)...)
		}
	}
	return changes, changed, nil
}

// addVersion returns the record that has the content of f as its current version.
func (vt *Vault) addVersion(old *record, stackName string, f File, refs *references) (*record, error) {
	now := &record{kind: f.Kind, name: f.Spec.Name, stack: stackName, spec: f.Spec}
	now.spec.Data = nil
	if old != nil {
		now.versions = slices.DeleteFunc(slices.Clone(old.versions), func(v state.Content) bool {
			return v.Sum != f.Spec.Sum && !refs.has(v.Sum)
		})
	}
	if _, ok := now.version(f.Spec.Sum); ok {
		return now, nil
	}
	if f.Spec.Data == nil { // a rollback supplies only the sum
		return nil, fmt.Errorf("its content of that time is not kept any more: %w", runtime.ErrNotFound)
	}
	sealed, err := vt.keys.Seal(f.Spec.Data, AboutContent(f.Kind, f.Spec.Sum))
	if err != nil {
		return nil, err
	}
	now.versions = append(now.versions, state.Content{Sum: f.Spec.Sum, Sealed: sealed})
	return now, nil
}

// retire removes a file. It keeps the versions that are still referred to.
func (r *record) retire(refs *references) []state.Change {
	now := *r
	now.gone, now.spec.Sum, now.spec.Data = true, "", nil
	now.versions = slices.DeleteFunc(slices.Clone(r.versions), func(v state.Content) bool { return !refs.has(v.Sum) })
	switch {
	case len(now.versions) == 0:
		return []state.Change{r.drop()}
	case now.same(r):
		return nil
	}
	return []state.Change{now.store()}
}

// CheckUnshared returns an error if another stack uses a file that this stack owns.
func CheckUnshared(snap *state.Snapshot, stackName string) error {
	own := map[[2]string]bool{}
	for _, r := range recordsOf(snap, stackName) {
		own[[2]string{r.kind, r.name}] = !r.gone
	}
	if len(own) == 0 {
		return nil
	}
	for _, s := range snap.Stacks() {
		if s.Name == stackName || s.Removing {
			continue
		}
		for _, f := range Files(s.Spec) {
			if f.Spec.External && own[[2]string{f.Kind, f.Spec.Name}] {
				return fmt.Errorf("%s %s is used by stack %s, which must be taken down first: %w", f.Kind, f.Spec.Name, s.Name, runtime.ErrConflict)
			}
		}
	}
	return nil
}

// references is the set of sums that running tasks or a rollback may need: those
// in the versions of services and in the revisions of stacks.
type references struct {
	snap *state.Snapshot
	sums map[string]bool // built on first use, because that scans every stack
}

func (r *references) has(sum string) bool {
	if r.sums == nil {
		r.sums = map[string]bool{}
		for _, s := range r.snap.Stacks() {
			for _, sv := range r.snap.Services(s.Name) {
				r.add(&sv.Spec.Container)
				for i := range sv.History {
					r.add(&sv.History[i].Spec.Container)
				}
			}
			for _, rev := range r.snap.Revisions(s.Name) {
				for _, sum := range rev.Files {
					r.sums[sum] = true
				}
			}
		}
	}
	return r.sums[sum]
}

func (r *references) add(c *stack.ContainerSpec) {
	for _, f := range c.Secrets {
		r.sums[f.Sum] = true
	}
	for _, f := range c.Configs {
		r.sums[f.Sum] = true
	}
}
