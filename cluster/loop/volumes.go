package loop

import (
	"fmt"
	"slices"

	"github.com/dhow-project/dhow/cluster/binding"
	"github.com/dhow-project/dhow/cluster/schedule"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// placeWithVolumes places a task unless the whereabouts of its volumes are in doubt. If a
// volume is out of reach, the refusal says what to do.
func (p *placer) placeWithVolumes(r *schedule.Request) schedule.Assignment {
	volumes := r.Volumes
	for i := range r.Mates { // the first task of a group binds the volumes of all
		volumes = slices.Concat(volumes, r.Mates[i].Volumes)
	}
	for _, v := range volumes {
		if why := binding.Obstacle(p.view.snap, v.Name, p.allowed(r, v.Nodes)); why != "" {
			return schedule.Assignment{Why: fmt.Sprintf("%s.%d: %s: %s", r.Task.Service, r.Task.Slot, stack.NoNodeFits, why)}
		}
		if v.Node != "" {
			continue
		}
		if n := p.unreported(); n != nil {
			return schedule.Assignment{Why: fmt.Sprintf("waits for %s to report whether it has volume %s", n.DisplayName(), v.Name)}
		}
	}
	a := p.view.cluster.Place([]schedule.Request{*r})[0]
	if a.Node != "" {
		return a
	}
	for _, v := range volumes {
		if remedy := binding.Remedy(p.view.snap, v.Name, v.Nodes); remedy != "" {
			a.Why += "; " + remedy
			return a
		}
	}
	if n := p.view.byID[r.Home]; r.Home != "" && (n == nil || n.Down) {
		a.Why += "; if that node will not return, run `dhow up` on a node that has the files"
	}
	return a
}

// allowed returns those nodes that the task's constraints and host paths permit. A user
// who has pinned a service has thereby chosen among the copies of its volume.
func (p *placer) allowed(r *schedule.Request, nodes []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(id string) bool {
		n := p.view.byID[id]
		return n == nil || r.Home != "" && r.Home != id || !p.view.filters.fits(r.Service, n)
	})
}

// unreported returns a live node that has not told this leader its volumes, or nil. Such
// a node soon reports or is marked down.
func (p *placer) unreported() *stack.Node {
	v := p.view
	if p.has == nil || len(v.nodes) == 1 || len(v.seen) == len(v.nodes) {
		return nil
	}
	for _, n := range v.nodes {
		if _, reported := v.seen[n.ID]; !reported && !n.Down {
			return n
		}
	}
	return nil
}

// stranded reports whether a task's node lacks the bound copy of one of its volumes.
func (v *view) stranded(s *state.Stack, t *stack.Task) bool {
	if len(s.Spec.Volumes) == 0 {
		return false
	}
	spec := v.spec(t)
	return spec != nil && slices.ContainsFunc(s.Spec.LocalVolumes(spec), func(vol stack.Volume) bool {
		bound := v.snap.Volume(vol.Name)
		return bound != nil && (bound.Lost || bound.Node != t.Node)
	})
}

// touchVolume follows a changed binding. Any stack may wait for the volume, or have
// tasks that are stranded now.
func (v *view) touchVolume(name string, old *state.Snapshot, t *touches) {
	t.freed = true
	now := v.snap.Volume(name)
	if now == nil {
		v.cluster.BindVolume(name, "")
		return
	}
	v.cluster.BindVolume(name, now.Node)
	if was := old.Volume(name); was != nil && (was.Node != now.Node || was.Lost != now.Lost) {
		t.nodes = append(t.nodes, was.Node)
	}
}
