package vault

import (
	"maps"
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// The kinds of files.
const (
	Secret = "secret"
	Config = "config"
)

// File is a secret or config in a stack's definition.
type File struct {
	Kind string
	Key  string // in the stack file
	Spec stack.Secret
}

// Files returns the secrets and then the configs of a stack, each sorted by key.
func Files(s stack.Stack) (out []File) {
	for _, key := range slices.Sorted(maps.Keys(s.Secrets)) {
		out = append(out, File{Secret, key, s.Secrets[key]})
	}
	for _, key := range slices.Sorted(maps.Keys(s.Configs)) {
		out = append(out, File{Config, key, stack.Secret(s.Configs[key])})
	}
	return out
}

// EditFiles returns s with edit applied to a copy of each secret and config.
func EditFiles(s stack.Stack, edit func(kind string, v *stack.Secret)) stack.Stack {
	s.Secrets, s.Configs = maps.Clone(s.Secrets), maps.Clone(s.Configs)
	for key, v := range s.Secrets {
		edit(Secret, &v)
		s.Secrets[key] = v
	}
	for key, v := range s.Configs {
		edit(Config, (*stack.Secret)(&v))
		s.Configs[key] = v
	}
	return s
}

// record is a state.Secret or a state.Config. The two differ only in their table.
type record struct {
	kind, name, stack string
	spec              stack.Secret
	versions          []state.Content
	gone              bool
}

// recordOf returns the record with the given real name, or nil.
func recordOf(snap *state.Snapshot, kind, name string) *record {
	if kind == Secret {
		if v := snap.Secret(name); v != nil {
			return &record{kind, v.Name, v.Stack, v.Spec, v.Versions, v.Gone}
		}
		return nil
	}
	if v := snap.Config(name); v != nil {
		return &record{kind, v.Name, v.Stack, stack.Secret(v.Spec), v.Versions, v.Gone}
	}
	return nil
}

// recordsOf returns the secrets and then the configs that a stack owns.
func recordsOf(snap *state.Snapshot, stackName string) (out []*record) {
	for _, v := range snap.StackSecrets(stackName) {
		out = append(out, recordOf(snap, Secret, v.Name))
	}
	for _, v := range snap.StackConfigs(stackName) {
		out = append(out, recordOf(snap, Config, v.Name))
	}
	return out
}

func (r *record) store() state.Change {
	if r.kind == Secret {
		return state.Change{Secret: &state.Secret{Name: r.name, Stack: r.stack, Spec: r.spec, Versions: r.versions, Gone: r.gone}}
	}
	return state.Change{Config: &state.Config{Name: r.name, Stack: r.stack, Spec: stack.Config(r.spec), Versions: r.versions, Gone: r.gone}}
}

func (r *record) drop() state.Change {
	table := state.TableSecret
	if r.kind == Config {
		table = state.TableConfig
	}
	return state.Change{Delete: &state.Key{Table: table, Name: r.name}}
}

// version returns the sealed content with the given sum.
func (r *record) version(sum string) ([]byte, bool) {
	for _, v := range r.versions {
		if v.Sum == sum {
			return v.Sealed, true
		}
	}
	return nil, false
}

func (r *record) same(o *record) bool {
	return r.stack == o.stack && r.gone == o.gone && r.spec.Sum == o.spec.Sum && r.spec.Key == o.spec.Key && o.spec.Data == nil &&
		maps.Equal(r.spec.Labels, o.spec.Labels) && slices.EqualFunc(r.versions, o.versions, func(a, b state.Content) bool { return a.Sum == b.Sum })
}
