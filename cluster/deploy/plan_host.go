package deploy

import (
	"fmt"
	"slices"

	"github.com/dhow-project/dhow/cluster/schedule"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// CheckLocal runs check on all services and volumes of s. It returns nil if check is nil.
func CheckLocal(s stack.Stack, check HostCheck) *stack.Findings {
	if check == nil {
		return nil
	}
	f := &stack.Findings{Services: map[string]stack.Problems{}, Volumes: map[string]stack.Problems{}}
	for name, sv := range s.Services {
		if found := check.CheckService(sv); len(found) > 0 {
			f.Services[name] = found
		}
	}
	for key, v := range s.Volumes {
		if found := check.CheckVolume(v); len(found) > 0 {
			f.Volumes[key] = found
		}
	}
	return f
}

// checkHost refuses steps that need a path or device that the origin lacks. It ignores
// what may run on another node: that node's agent checks, and a failed task moves on.
func checkHost(snap *state.Snapshot, p *plan.Plan, f *stack.Findings) error {
	if f == nil {
		return nil
	}
	var found stack.Problems
	for _, step := range p.Steps {
		switch {
		case step.Action == plan.Remove:
		case step.Kind == plan.Service && boundToHome(snap, p.Stack, step.Name):
			found = append(found, f.Services[step.Name]...)
		case step.Kind == plan.Volume && volumeAtHome(snap, p.Stack, step.Name):
			found = append(found, f.Volumes[step.Name]...)
		}
	}
	if len(found) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %w", runtime.ErrInvalid, found)
}

// boundToHome reports whether a service can run only on the stack's home node.
func boundToHome(snap *state.Snapshot, s stack.Stack, name string) bool {
	sv, nodes := s.Services[name], snap.Nodes()
	if len(nodes) < 2 || s.Home != "" && s.HomeOf(&sv) == s.Home {
		return true
	}
	fits := slices.DeleteFunc(slices.Clone(nodes), func(n *stack.Node) bool { return schedule.Fits(&sv, n) != "" })
	return len(fits) == 1 && fits[0].ID == s.Home
}

// volumeAtHome reports whether a volume is, or will be, on the stack's home node.
func volumeAtHome(snap *state.Snapshot, s stack.Stack, key string) bool {
	if rec := snap.Volume(s.Volumes[key].Name); rec != nil {
		return rec.Node == s.Home
	}
	for name, sv := range s.Services {
		uses := slices.ContainsFunc(sv.Container.Mounts, func(m stack.Mount) bool {
			return m.Type == stack.MountVolume && m.Source == key
		})
		if uses && !boundToHome(snap, s, name) {
			return false
		}
	}
	return true
}
