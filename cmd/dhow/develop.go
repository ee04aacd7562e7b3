package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/internal/develop"
	"github.com/dhow-project/dhow/internal/dockerfile"
	"github.com/dhow-project/dhow/internal/plain"
	"github.com/dhow-project/dhow/internal/treewatch"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/compose"
)

type developFlags struct{ noUp, prune, quiet bool }

func watchCmd(a *app) *cobra.Command {
	var f developFlags
	c := &cobra.Command{
		Use: "watch [SERVICE...]", Short: "Bring files into running containers as they are saved, until Ctrl-C",
		Long: `Do what develop.watch of the services says when files change: bring them into the containers,
restart these, run a command in them, or build the image anew. Containers of all nodes are meant,
also those that come later.

The stack is started first, as by ` + "`dhow up -d`" + `, and stays when the watch ends.`,
		Example:           "  dhow watch\n  dhow watch --no-up web       of what runs already",
		ValidArgsFunction: a.completeServices,
		RunE:              func(cmd *cobra.Command, args []string) error { return a.develop(cmd.Context(), f, args) },
	}
	c.Flags().BoolVar(&f.noUp, "no-up", false, "do not build and start the services first")
	c.Flags().BoolVar(&f.prune, "prune", true, "accepted for scripts: images that nothing needs any more go by themselves")
	c.Flags().BoolVar(&f.quiet, "quiet", false, "no output of builds")
	return c
}

func (a *app) develop(ctx context.Context, f developFlags, services []string) error {
	p, err := a.load(ctx, services...)
	if err != nil {
		return err
	}
	s, err := a.newSession(p)
	if err != nil {
		return err
	}
	defer s.Close()
	c, err := a.startedDaemon(ctx)
	if err != nil {
		return err
	}
	if !f.noUp {
		if err := a.up(ctx, upFlags{detach: true, images: imageFlags{quietBuild: f.quiet, quietPull: f.quiet}}, services); err != nil {
			return err
		}
	}
	if err := s.run(ctx, c, f); err != nil {
		return err
	}
	return ctx.Err()
}

// session watches the files of a stack for its services.
type session struct {
	app   *app
	p     *compose.Project
	rules develop.Rules
	tree  *treewatch.Watcher
}

// newSession starts watching, so that no later change is missed.
func (a *app) newSession(p *compose.Project) (*session, error) {
	var list []develop.Service
	for _, name := range p.Stack.ServiceNames() {
		if len(p.Watches[name]) == 0 {
			continue
		}
		s := develop.Service{Name: name, Watch: a.unmounted(p.Stack.Services[name], p.Watches[name])}
		if b, ok := p.Build(name); ok && filepath.IsAbs(b.Context) {
			ignored, err := develop.Ignored(b)
			if err != nil {
				return nil, err
			}
			s.Context, s.Ignored = b.Context, ignored
			if b.Inline == "" && slices.ContainsFunc(s.Watch, func(w stack.Watch) bool { return w.Action == stack.WatchRebuild }) {
				// A change to the Dockerfile must trigger a rebuild. This rule has no ignore
				// patterns, because a .dockerignore often excludes the Dockerfile.
				rebuild := stack.Watch{Path: dockerfile.Path(b.Context, b.Dockerfile), Action: stack.WatchRebuild}
				list = append(list, develop.Service{Name: name, Watch: []stack.Watch{rebuild}})
			}
		}
		list = append(list, s)
	}
	if len(list) == 0 {
		return nil, hinted{errors.New("nothing to watch: no service has a develop.watch"), "docs/build.md tells how to write one"}
	}
	rules, err := develop.NewRules(list)
	if err != nil {
		return nil, err
	}
	tree, err := treewatch.New(rules.Paths(), rules.Skip)
	if err != nil {
		return nil, err
	}
	return &session{app: a, p: p, rules: rules, tree: tree}, nil
}

// Close ends the watch of the files.
func (s *session) Close() { _ = s.tree.Close() } // it is only read

// unmounted drops the rules whose files a bind mount already provides.
func (a *app) unmounted(s stack.Service, rules []stack.Watch) []stack.Watch {
	return slices.DeleteFunc(slices.Clone(rules), func(w stack.Watch) bool {
		mounted := slices.ContainsFunc(s.Container.Mounts, func(m stack.Mount) bool {
			return m.Type == stack.MountBind && treewatch.Within(m.Source, w.Path)
		})
		if mounted && w.Action.Syncs() {
			a.warn([]string{fmt.Sprintf("%s is in the container by a bind mount: it is not watched", w.Path)})
		}
		return mounted && w.Action.Syncs()
	})
}

func (s *session) run(ctx context.Context, c *client.Client, f developFlags) error {
	containers := make(chan []develop.Container)
	followed := make(chan struct{})
	ctx, cancel := context.WithCancel(ctx)
	defer func() { cancel(); <-followed }()
	go func() {
		defer close(followed)
		s.follow(ctx, c, containers)
	}()
	say(s.app.out, "watching %s (Ctrl-C ends)\n", strings.Join(s.places(), ", "))
	run := develop.Session{
		Rules: s.rules, Tree: s.tree, Daemon: developed{s, c, f}, Containers: containers, Name: s.name,
		Say: func(service, text string) { say(s.app.out, "%s: %s\n", service, text) },
	}
	return run.Run(ctx)
}

// places are the paths that are watched, each once.
func (s *session) places() []string {
	var out []string
	for _, p := range s.rules.Paths() {
		if name := s.name(p); !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// name is a path as seen from the project's directory.
func (s *session) name(path string) string {
	if rel, err := filepath.Rel(s.p.Stack.WorkingDir, path); err == nil && !strings.HasPrefix(rel, "../") {
		path = rel
	}
	return plain.Line(path)
}

// follow sends the stack's containers until ctx ends. It keeps trying while the
// daemon or the stack is missing.
func (s *session) follow(ctx context.Context, c *client.Client, to chan<- []develop.Container) {
	away, listed := false, false
	for {
		err := c.WatchStack(ctx, s.p.Stack.Name, func(st api.StackStatus) error {
			away, listed = false, true
			select {
			case to <- developedContainers(st):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		if ctx.Err() != nil {
			return
		}
		if !away {
			why := "stack " + s.p.Stack.Name + " is not there"
			if err != nil && !client.IsNotFound(err) {
				why = err.Error()
			}
			say(s.app.err, "%s: waiting for it\n", why)
		}
		if !away && !listed { // the session waits for a first list
			select {
			case to <- nil:
			case <-ctx.Done():
			}
		}
		away = true
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return
		}
	}
}

func developedContainers(st api.StackStatus) []develop.Container {
	var out []develop.Container
	for _, t := range st.Tasks {
		if t.Status.ContainerID == "" || t.Desired == stack.DesiredRemove || t.Status.State == stack.TaskRemoved {
			continue
		}
		out = append(out, develop.Container{
			ID: t.Status.ContainerID, Service: t.Service, Running: t.Status.State == stack.TaskRunning, Stopped: t.Desired != stack.DesiredRun,
		})
	}
	return out
}

// developed adapts the daemon's client for a session.
type developed struct {
	*session
	client *client.Client
	flags  developFlags
}

func (d developed) Copy(ctx context.Context, id string, archive io.Reader) error {
	err := d.client.CopyTo(ctx, id, "/", archive, runtime.CopyOptions{ToUser: true})
	if cause := errors.Unwrap(err); cause != nil {
		return cause // without the container's id
	}
	return err
}

func (d developed) Read(ctx context.Context, id, path string) (io.ReadCloser, error) {
	r, _, err := d.client.CopyFrom(ctx, id, path)
	return r, err
}

func (d developed) Restart(ctx context.Context, id string) error {
	return d.client.RestartContainer(ctx, id, "", nil)
}

// Restarted restarts the services whose depends_on says that they follow.
func (d developed) Restarted(ctx context.Context, service string) error {
	var follow []string
	for _, name := range d.p.Stack.ServiceNames() {
		if slices.ContainsFunc(d.p.Stack.Services[name].DependsOn, func(dep stack.Dependency) bool { return dep.Service == service && dep.Restart }) {
			follow = append(follow, name)
		}
	}
	if len(follow) == 0 {
		return nil
	}
	return d.client.ControlStack(ctx, d.p.Stack.Name, api.ControlRequest{Action: api.ActionRestart, Services: follow})
}

func (d developed) Gone(err error) bool { return client.IsNotFound(err) }

func (d developed) Exec(ctx context.Context, id string, h *stack.Hook) error {
	exec, err := d.client.ExecCreate(ctx, id, container.ExecCreateRequest{
		User: h.User, Privileged: h.Privileged, Env: h.Env, WorkingDir: h.WorkingDir, Cmd: h.Command, AttachStdout: true, AttachStderr: true,
	})
	if err != nil {
		return err
	}
	s, err := d.client.ExecStart(ctx, exec, container.ExecStartRequest{})
	if err != nil {
		return err
	}
	defer s.Close()
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	var said bytes.Buffer
	if err := s.Output(&said, &said); err != nil {
		return err
	}
	say(d.app.out, "%s", said.String())
	in, err := d.client.ExecInspect(ctx, exec)
	if err == nil && in.ExitCode != nil && *in.ExitCode != 0 {
		return fmt.Errorf("exit code %d", *in.ExitCode)
	}
	return err
}

// Rebuild is `up --build` of these services alone, with as many containers as there are.
func (d developed) Rebuild(ctx context.Context, services []string) error {
	st, err := d.client.Stack(ctx, d.p.Stack.Name)
	if err != nil {
		return err
	}
	scale := map[string]int{}
	for _, s := range st.Services {
		if slices.Contains(services, s.Name) && s.Mode == stack.Replicated && s.Wanted != d.p.Stack.Services[s.Name].Replicas {
			scale[s.Name] = s.Wanted
		}
	}
	return d.app.up(ctx, upFlags{detach: true, noDeps: true, scale: scale, images: imageFlags{build: true, quietBuild: d.flags.quiet}}, services)
}
