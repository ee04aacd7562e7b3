package compose

import (
	"fmt"
	"maps"
	pathpkg "path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/dhow-project/dhow/stack"
)

// watches are the rules of develop.watch, by service.
func (l *load) watches(p *types.Project) map[string][]stack.Watch {
	out := map[string][]stack.Watch{}
	for _, name := range slices.Sorted(maps.Keys(p.Services)) {
		s := p.Services[name]
		if s.Develop == nil {
			continue
		}
		for i, t := range s.Develop.Watch {
			out[name] = append(out[name], l.watch(fmt.Sprintf("services.%s.develop.watch[%d]", name, i), s, t))
		}
	}
	return out
}

func (l *load) watch(path string, s types.ServiceConfig, t types.Trigger) stack.Watch {
	w := stack.Watch{
		Path: t.Path, Action: stack.WatchAction(t.Action), Include: t.Include, Ignore: t.Ignore, Initial: t.InitialSync,
	}
	for key, patterns := range map[string][]string{"include": t.Include, "ignore": t.Ignore} {
		for i, pattern := range patterns {
			if _, err := pathpkg.Match(strings.TrimPrefix(pattern, "!"), ""); err != nil {
				l.failFile(path+"."+key, i, fmt.Errorf("%s: a pattern as in .dockerignore has a ] for each [", pattern))
			}
		}
	}
	syncs := w.Action.Syncs()
	if t.Target != "" {
		w.Target = pathpkg.Join("/", t.Target) // from the root, as docker compose takes a relative one
	}
	if w.Action == stack.WatchSyncExec {
		w.Exec = &hooks([]types.ServiceHook{t.Exec})[0]
	}
	for _, wrong := range []struct {
		key   string
		given bool
		why   string
	}{
		{"path", t.Path == "/", "the whole machine cannot be watched: name a directory"},
		{"action", w.Action == stack.WatchRebuild && s.Build == nil, "rebuild needs the service's build"},
		{"action", syncs && w.Target == "", string(w.Action) + " needs a target, the path in the container"},
		{"action", w.Exec != nil && len(w.Exec.Command) == 0, "sync+exec needs exec.command"},
	} {
		if wrong.given {
			l.fail(path+"."+wrong.key, "%s", wrong.why)
		}
	}
	for _, idle := range []struct {
		key   string
		given bool
	}{
		{"target", t.Target != "" && !syncs},
		{"initial_sync", t.InitialSync && !syncs},
		{"exec", len(t.Exec.Command) > 0 && w.Exec == nil},
	} {
		if idle.given {
			l.warnAt(path+"."+idle.key, "has no effect with action %s", w.Action)
		}
	}
	return w
}
