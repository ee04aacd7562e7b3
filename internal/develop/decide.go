package develop

import (
	"path"
	"path/filepath"
	"slices"

	"github.com/dhow-project/dhow/internal/treewatch"
	"github.com/dhow-project/dhow/stack"
)

// Service is what a session knows of a service.
type Service struct {
	Name    string
	Watch   []stack.Watch
	Context string   // directory of its build; may be ""
	Ignored []string // patterns of the context's .dockerignore; see Ignored
}

// Rules say which change causes what. They are for one goroutine.
type Rules []rule

type rule struct {
	stack.Watch
	service string
	include *patterns // nil: all
	ignore  []*patterns
}

// NewRules prepares the rules of services.
func NewRules(services []Service) (Rules, error) {
	var rules Rules
	for _, s := range services {
		context, err := newPatterns(s.Context, s.Ignored)
		if err != nil {
			return nil, err
		}
		for _, w := range s.Watch {
			own, err := newPatterns(w.Path, w.Ignore)
			if err != nil {
				return nil, err
			}
			r := rule{Watch: w, service: s.Name, ignore: []*patterns{context, own}}
			if len(w.Include) > 0 {
				if r.include, err = newPatterns(w.Path, w.Include); err != nil {
					return nil, err
				}
			}
			rules = append(rules, r)
		}
	}
	return rules, nil
}

// Paths are what the rules watch.
func (rs Rules) Paths() []string {
	out := make([]string, len(rs))
	for i, r := range rs {
		out[i] = r.Path
	}
	return out
}

// Skip says whether no rule can be about anything in a directory.
func (rs Rules) Skip(dir string) bool {
	return !slices.ContainsFunc(rs, func(r rule) bool {
		return treewatch.Within(dir, r.Path) || treewatch.Within(r.Path, dir) && !hasTempComponent(r.Path, dir) && !slices.ContainsFunc(r.ignore, func(p *patterns) bool { return p.matchesAll(dir) })
	})
}

func (r rule) about(path string) bool {
	return treewatch.Within(r.Path, path) && !hasTempComponent(r.Path, path) && (r.include == nil || r.include.matches(path)) &&
		!slices.ContainsFunc(r.ignore, func(p *patterns) bool { return p.matches(path) })
}

// file is where a path goes.
func (r rule) file(host string) File {
	rel, _ := filepath.Rel(r.Path, host) // it is within
	return File{Host: host, Target: path.Join(r.Target, rel)}
}

// Decide says what changed paths ask of each service. A rebuild makes containers
// anew, so that no restart is needed beside it.
func (rs Rules) Decide(changed []string) map[string]Order {
	orders := map[string]Order{}
	for _, r := range rs {
		o := r.order(changed)
		if o.empty() {
			continue
		}
		o = orders[r.service].merge(o)
		o.Restart = o.Restart && !o.Rebuild
		orders[r.service] = o
	}
	return orders
}

func (r rule) order(changed []string) (o Order) {
	for _, p := range changed {
		if !r.about(p) {
			continue
		}
		if r.Action.Syncs() {
			o.Files = append(o.Files, r.file(p))
		}
		o.Restart = r.Action.Restarts()
		o.Rebuild = r.Action == stack.WatchRebuild
		if r.Exec != nil && len(o.Exec) == 0 {
			o.Exec = []*stack.Hook{r.Exec}
		}
	}
	return o
}

// Missing is what a new container of a service lacks: what changed since the
// session began, and of the files that there are those that rules bring from the start.
func (rs Rules) Missing(service string, changed, there []string) (o Order) {
	for _, r := range rs {
		if r.service != service || !r.Action.Syncs() {
			continue
		}
		o = o.merge(r.order(changed))
		if r.Initial {
			o = o.merge(Order{Files: r.order(there).Files})
		}
	}
	return o
}
