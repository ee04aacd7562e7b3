package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/compose"
	"github.com/dhow-project/dhow/stack/plan"
)

type runFlags struct {
	remove, detach, noTTY, noDeps, servicePorts bool
	tty, interactive, useAliases                bool
	images                                      imageFlags
	env, envFiles, volumes, labels, publish     []string
	capAdd, capDrop                             []string
	name, user, workdir, entrypoint             string
}

func runCmd(a *app) *cobra.Command {
	var f runFlags
	c := &cobra.Command{
		Use: "run SERVICE [COMMAND] [ARG...]", Short: "Run a one-off container of a service",
		Long: `Run a one-off container of a service, after the services it depends on.

It has the service's networks, volumes and environment, but not its published ports. What it needs
and the stack does not have yet is made and stays until dhow down; what exists is not changed,
whatever the file says by now.

Ctrl-C, SIGTERM and a terminal that is closed ask its process to end, by that signal or the
service's stop_signal; after stop_grace_period, or at a second Ctrl-C, it is killed. The exit code
is that of the process. What goes on without a terminal belongs into the background: -d.`,
		Example: `  dhow run --rm app python3 manage.py migrate
  dhow run --rm -e DEBUG=1 app sh
  dhow run --rm --publish 8080:80 app`,
		Args: cobra.MinimumNArgs(1), ValidArgsFunction: a.completeOneService,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd, args[0]); err != nil {
				return err
			}
			return a.runOnce(cmd.Context(), f, args[0], args[1:])
		},
	}
	fl := c.Flags()
	fl.SetInterspersed(false)
	fl.BoolVar(&f.remove, "rm", false, "remove the container when it has ended")
	fl.BoolVarP(&f.detach, "detach", "d", false, "start it and print its name")
	fl.BoolVarP(&f.noTTY, "no-tty", "T", false, "no terminal, also when this is one")
	fl.BoolVar(&f.noTTY, "no-TTY", false, "as --no-tty")
	fl.BoolVarP(&f.tty, "tty", "t", false, "a terminal, also when this is none")
	fl.BoolVarP(&f.interactive, "interactive", "i", true, "keep standard input open")
	fl.BoolVar(&f.noDeps, "no-deps", false, "do not start the services it depends on")
	fl.BoolVarP(&f.servicePorts, "service-ports", "P", false, "publish the service's ports")
	fl.StringArrayVar(&f.publish, "publish", nil, "publish a port: [[ADDRESS:]PORT:]PORT[/udp] (no -p: that names the stack)")
	fl.BoolVar(&f.useAliases, "use-aliases", false, "answer to the service's names in its networks")
	fl.StringArrayVarP(&f.env, "env", "e", nil, "KEY=VALUE, or KEY from this environment")
	fl.StringArrayVar(&f.envFiles, "env-from-file", nil, "file of variables for it")
	fl.StringArrayVarP(&f.volumes, "volume", "v", nil, "further bind mount: SOURCE:TARGET[:ro]")
	fl.StringArrayVarP(&f.labels, "label", "l", nil, "KEY=VALUE")
	fl.StringArrayVar(&f.capAdd, "cap-add", nil, "add a capability")
	fl.StringArrayVar(&f.capDrop, "cap-drop", nil, "drop a capability")
	fl.StringVar(&f.name, "name", "", "name of the container")
	fl.StringVarP(&f.user, "user", "u", "", "user to run as")
	fl.StringVarP(&f.workdir, "workdir", "w", "", "directory to run in")
	fl.StringVar(&f.entrypoint, "entrypoint", "", "instead of the service's")
	f.images.register(fl, "the service's image")
	mustHide(c, "no-TTY")
	return c
}

// port is what docker compose's `run -p` takes.
var port = regexp.MustCompile(`^(.*:)?[0-9]+(-[0-9]+)?(/[a-z]+)?$`)

func (f runFlags) check(cmd *cobra.Command, service string) error {
	if name := cmd.Flags().Lookup("project-name"); name.Changed && port.MatchString(name.Value.String()) {
		return hinted{usagef("run -p %s: -p names the stack (that of a number is named before the command: dhow -p NAME run); a port is published with --publish", name.Value),
			fmt.Sprintf("dhow run --publish %s %s", name.Value, service)}
	}
	if f.tty && f.noTTY {
		return usagef("--tty and --no-tty exclude each other")
	}
	return f.images.check()
}

func (a *app) runOnce(ctx context.Context, f runFlags, service string, command []string) error {
	p, err := a.load(ctx, service)
	if err != nil {
		return err
	}
	svc, ok := p.Stack.Services[service]
	if !ok {
		return noService("", service, slices.Sorted(maps.Keys(p.Stack.Services)))
	}
	spec, err := a.oneOffSpec(p.Stack, svc, f, command)
	if err != nil {
		return err
	}
	c, err := a.startedDaemon(ctx)
	if err != nil {
		return err
	}
	needs, err := placeRequest(ctx, c, p.Stack, svc, spec, f)
	if err != nil {
		return err
	}
	ownVolumes(svc, &spec)
	if _, err := placeOf(ctx, c, needs); err != nil { // before anything is made
		return err
	}
	if err := a.makeNeeds(ctx, c, p, svc, f); err != nil {
		return err
	}
	if needs.Containers, err = a.joinServices(ctx, p.Stack.Name, svc, &spec); err != nil {
		return err
	}
	if c, err = a.atItsData(ctx, c, p, spec, needs, f); err != nil {
		return err
	}
	name := f.name
	if name == "" {
		name = fmt.Sprintf("%s-%s-run-%s", p.Stack.Name, service, randomHex(6))
	}
	return a.runContainer(ctx, oneOffRun{client: c, name: name, spec: spec, own: svc.Container, detach: f.detach})
}

// makeNeeds makes what the container needs and the stack does not have yet, and
// waits for the services that it depends on.
func (a *app) makeNeeds(ctx context.Context, c *client.Client, p *compose.Project, svc stack.Service, f runFlags) error {
	needs := chosenServices(p.Stack, []string{svc.Name}, f.noDeps)
	f.images.buildOnly = svc.Name
	if err := a.ensureImages(ctx, c, p, needs, f.images); err != nil {
		return err
	}
	deps := slices.DeleteFunc(needs, func(name string) bool { return name == svc.Name })
	res, err := apply(ctx, c, p, p.Stack, plan.Options{OneOff: svc.Name, NoDeps: f.noDeps}, false)
	if client.IsUnknownRequest(err) {
		err = hasNeeds(ctx, c, p.Stack.Name, deps)
	}
	if err != nil {
		return err
	}
	if len(deps) == 0 {
		return nil
	}
	w := waitFor(api.GoalHealthy, p.Stack.Name, deps)
	w.Index = res.Index
	return a.await(ctx, c, w)
}

// hasNeeds is nil when a stack has these services: enough for a run while the
// manager that leads is of a release that cannot make what is missing.
func hasNeeds(ctx context.Context, c *client.Client, name string, services []string) error {
	st, err := c.Stack(ctx, name)
	if err != nil && !client.IsNotFound(err) {
		return err
	}
	for _, s := range services {
		if _, ok := st.Stack.Services[s]; !ok {
			err = fmt.Errorf("there is no service %s", s)
		}
	}
	if err != nil {
		return hinted{fmt.Errorf("stack %s is not up, and the daemon that leads is too old to make what a run needs: %w", name, err), "dhow up -d, or update that daemon"}
	}
	return nil
}

// oneOffSpec is the service's container for one run.
func (a *app) oneOffSpec(s stack.Stack, svc stack.Service, f runFlags, command []string) (stack.ContainerSpec, error) {
	spec := svc.Container.Clone()
	stdin := f.interactive && !f.detach
	spec.TTY, spec.OpenStdin, spec.StdinOnce = f.tty || a.wantTTY(f.noTTY) && !f.detach, stdin, stdin
	spec.Restart, spec.Healthcheck = stack.RestartPolicy{}, &stack.Healthcheck{Test: []string{"NONE"}}
	spec.AutoRemove = f.remove // by the daemon: this client may be gone by then
	spec.CapAdd, spec.CapDrop = append(spec.CapAdd, f.capAdd...), append(spec.CapDrop, f.capDrop...)
	if !f.servicePorts {
		spec.Ports = nil
	}
	if f.entrypoint != "" {
		spec.Entrypoint, spec.Command = []string{f.entrypoint}, []string{}
	}
	if len(command) > 0 {
		spec.Command = command
	}
	if f.user != "" {
		spec.User = f.user
	}
	if f.workdir != "" {
		spec.WorkingDir = f.workdir
	}
	env, err := a.variables(f.envFiles, f.env)
	if err != nil {
		return spec, err
	}
	spec.Env = append(spec.Env, env...)
	for _, text := range f.publish {
		ports, err := compose.Ports(text)
		if err != nil {
			return spec, usagef("--publish %s: %w", text, err)
		}
		spec.Ports = append(spec.Ports, ports...)
	}
	for _, v := range f.volumes {
		m, err := bindMount(v)
		if err != nil {
			return spec, err
		}
		spec.Mounts = append(spec.Mounts, m)
	}
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	for _, l := range f.labels {
		k, v, _ := strings.Cut(l, "=")
		spec.Labels[k] = v
	}
	spec.Labels[follow.LabelStack], spec.Labels[follow.LabelService], spec.Labels[follow.LabelOneOff] = s.Name, svc.Name, "True"
	return resolveNames(s, spec, f.useAliases), nil
}

// resolveNames replaces keys of the stack file by the real names, as the agent does for tasks.
func resolveNames(s stack.Stack, spec stack.ContainerSpec, aliases bool) stack.ContainerSpec {
	for i, n := range spec.Networks {
		if net, ok := s.Networks[n.Network]; ok {
			spec.Networks[i].Network = net.Name
			spec.Networks[i].IPv4, spec.Networks[i].IPv6 = "", "" // static addresses belong to the service's own container
			if aliases {
				spec.Networks[i].Aliases = append(spec.Networks[i].Aliases, spec.Labels[follow.LabelService])
			} else {
				spec.Networks[i].Aliases = nil
			}
		}
	}
	for i, m := range spec.Mounts {
		if v, ok := s.Volumes[m.Source]; ok && m.Type == stack.MountVolume {
			spec.Mounts[i].Source = v.Name
			spec.Mounts[i].VolumeDriver, spec.Mounts[i].VolumeOpts, spec.Mounts[i].VolumeLabels = v.Driver, v.DriverOpts, v.Labels
		}
	}
	for i, r := range spec.Secrets {
		spec.Secrets[i].Name, spec.Secrets[i].Data = s.Secrets[r.Source].Name, s.Secrets[r.Source].Data
	}
	for i, r := range spec.Configs {
		spec.Configs[i].Name, spec.Configs[i].Data = s.Configs[r.Source].Name, s.Configs[r.Source].Data
	}
	return spec
}

func bindMount(v string) (stack.Mount, error) {
	parts := strings.Split(v, ":")
	if len(parts) < 2 || len(parts) > 3 || !strings.HasPrefix(parts[1], "/") {
		return stack.Mount{}, usagef("--volume %s: use SOURCE:TARGET[:ro]", v)
	}
	m := stack.Mount{Type: stack.MountVolume, Source: parts[0], Target: parts[1]}
	if strings.HasPrefix(parts[0], "/") {
		m.Type, m.CreateHostPath = stack.MountBind, true
	} else if strings.HasPrefix(parts[0], ".") || strings.HasPrefix(parts[0], "~") {
		return m, usagef("--volume %s: give an absolute path", v)
	}
	if len(parts) == 3 {
		switch parts[2] {
		case "ro":
			m.ReadOnly = true
		case "rw":
		default:
			return m, usagef("--volume %s: %s is neither ro nor rw", v, parts[2])
		}
	}
	return m, nil
}

func randomHex(n int) string {
	b := make([]byte, n)
	rand.Read(b) // never fails
	return hex.EncodeToString(b)
}
