package vault

import (
	"fmt"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Create stores a standalone file, which belongs to no stack. Stacks use it as an
// external secret or config.
func (vt *Vault) Create(snap *state.Snapshot, kind string, v stack.Secret) ([]state.Change, error) {
	old := recordOf(snap, kind, v.Name)
	if old != nil && !old.gone {
		return nil, fmt.Errorf("%s %s exists: %w", kind, v.Name, runtime.ErrConflict)
	}
	key, changes, err := vt.ensureSumKey(snap)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", kind, v.Name, err)
	}
	v.Key = v.Name
	rec, err := vt.addVersion(old, "", File{kind, v.Key, key.withSum(snap, kind, v)}, &references{snap: snap})
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", kind, v.Name, err)
	}
	return append(changes, rec.store()), nil
}

// Remove removes a standalone file that no stack uses.
func Remove(snap *state.Snapshot, kind, name string) ([]state.Change, error) {
	rec := recordOf(snap, kind, name)
	switch {
	case rec == nil || rec.gone:
		return nil, fmt.Errorf("%s %s: %w", kind, name, runtime.ErrNotFound)
	case rec.stack != "":
		return nil, fmt.Errorf("%s %s belongs to stack %s and goes with it: %w", kind, name, rec.stack, runtime.ErrConflict)
	}
	if user := userOf(snap, kind, name); user != "" {
		return nil, fmt.Errorf("%s %s is used by stack %s, which must be taken down first: %w", kind, name, user, runtime.ErrConflict)
	}
	return rec.retire(&references{snap: snap}), nil
}

// userOf returns a stack that uses the file as an external one, or "".
func userOf(snap *state.Snapshot, kind, name string) string {
	for _, s := range snap.Stacks() {
		for _, f := range Files(s.Spec) {
			if !s.Removing && f.Spec.External && f.Kind == kind && f.Spec.Name == name {
				return s.Name
			}
		}
	}
	return ""
}

// Standalone lists the standalone files of one kind, without their contents.
func Standalone(snap *state.Snapshot, kind string) (out []stack.Secret) {
	add := func(stackName string, gone bool, spec stack.Secret) {
		if stackName == "" && !gone {
			out = append(out, spec)
		}
	}
	if kind == Secret {
		for _, s := range snap.Secrets() {
			add(s.Stack, s.Gone, s.Spec)
		}
		return out
	}
	for _, c := range snap.Configs() {
		add(c.Stack, c.Gone, stack.Secret(c.Spec))
	}
	return out
}

// Current returns the current content of a file, whoever owns it.
func (vt *Vault) Current(snap *state.Snapshot, kind, name string) ([]byte, error) {
	if rec := recordOf(snap, kind, name); rec != nil && !rec.gone {
		if data, ok := vt.Content(snap, kind, name, ""); ok {
			return data, nil
		}
	}
	return nil, fmt.Errorf("%s %s: %w", kind, name, runtime.ErrNotFound)
}
