package rollout

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/api"
)

// publish passes r to OnProgress unless nothing has changed.
func (w *waiter) publish(r api.Readiness) {
	if w.progress != nil {
		if w.Goal == api.GoalGone {
			r.Services = withRemoved(r.Services, w.progress.Services)
		}
		if slices.Equal(r.Services, w.progress.Services) {
			return
		}
	}
	w.progress = &r
	if w.OnProgress != nil {
		w.OnProgress(r)
	}
}

// withRemoved adds the services that have left the stack since before.
func withRemoved(now, before []api.ServiceReadiness) []api.ServiceReadiness {
	present := map[string]bool{}
	for _, s := range now {
		present[s.Name] = true
	}
	for _, s := range before {
		if !present[s.Name] {
			now = append(now, api.ServiceReadiness{Name: s.Name, Phase: api.PhaseReady, Status: "removed"})
		}
	}
	slices.SortFunc(now, func(a, b api.ServiceReadiness) int { return strings.Compare(a.Name, b.Name) })
	return now
}

// outstanding describes the services that are not ready.
func outstanding(r api.Readiness) string {
	var parts []string
	for _, s := range r.Services {
		if s.Phase != api.PhaseReady {
			parts = append(parts, strings.TrimSpace(fmt.Sprintf("%s: %s %s", s.Name, s.Status, s.Detail)))
		}
	}
	return strings.Join(parts, "; ")
}
