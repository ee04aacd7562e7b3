package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/compose"
)

type buildFlags struct {
	noCache, pull, push, deps, check, print, quiet bool
	args                                           []string
	ssh, progress, builder, memory                 string
	provenance, sbom, tag                          string
}

// progressModes are those of BuildKit, and the names that docker compose has for them.
var progressModes = map[string]string{"auto": "auto", "tty": "tty", "plain": "plain", "quiet": "quiet", "json": "rawjson", "rawjson": "rawjson"}

func buildCmd(a *app) *cobra.Command {
	var f buildFlags
	c := &cobra.Command{
		Use: "build [SERVICE...]", Short: "Build the images of services",
		Long: `Build the images of services whose files have a build section, side by side.

dhow up does so by itself for an image that is missing; after a change, dhow up --build does all in
one. The stack that runs is not touched.`,
		Example: `  dhow build                          all services
  dhow build --no-cache web           one, from its first line
  dhow build --build-arg VERSION=2    over the args of the file
  dhow build --check                  look for mistakes in the Dockerfiles, build nothing`,
		ValidArgsFunction: a.completeServices,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("ssh") {
				f.ssh, args = sshValue(f.ssh, args)
			}
			return a.build(cmd.Context(), f, args)
		},
	}
	fl := c.Flags()
	fl.BoolVar(&f.noCache, "no-cache", false, "make every step again")
	fl.BoolVar(&f.pull, "pull", false, "ask the registries for newer base images")
	fl.BoolVar(&f.push, "push", false, "push the images that the file names")
	fl.StringArrayVar(&f.args, "build-arg", nil, "`KEY=VALUE` over the args of the file, or KEY from this environment")
	fl.StringVar(&f.ssh, "ssh", "", "lend the steps an ssh key: default is your agent, or ID=PATH")
	fl.Lookup("ssh").NoOptDefVal = "default"
	fl.BoolVar(&f.deps, "with-dependencies", false, "with SERVICE: build those too that it depends on")
	fl.BoolVar(&f.check, "check", false, "look for mistakes in the Dockerfiles, build nothing")
	fl.BoolVar(&f.print, "print", false, "print the builds as a file for docker buildx bake, build nothing")
	fl.BoolVarP(&f.quiet, "quiet", "q", false, "no progress")
	fl.StringVar(&f.progress, "progress", "", "auto, tty, plain, json or quiet (BUILDKIT_PROGRESS)")
	fl.StringVar(&f.provenance, "provenance", "", "describe in the image how it was built: true, or mode=max")
	fl.StringVar(&f.sbom, "sbom", "", "list in the image what it contains: true, or generator=IMAGE")
	fl.StringVar(&f.builder, "builder", "", "accepted for scripts: default; the daemon has one builder")
	fl.StringVarP(&f.memory, "memory", "m", "", "accepted for scripts, without effect as in docker compose")
	for _, old := range []string{"parallel", "compress", "force-rm", "no-rm"} {
		fl.Bool(old, false, "accepted for scripts: it had a meaning before BuildKit")
		mustHide(c, old)
	}
	fl.StringVarP(&f.tag, "tag", "t", "", "refused: it is docker build's")
	mustHide(c, "tag")
	mustHide(c, "builder")
	mustHide(c, "memory")
	mustComplete(c.RegisterFlagCompletionFunc("progress", cobra.FixedCompletions([]string{"auto", "tty", "plain", "json", "quiet"}, cobra.ShellCompDirectiveNoFileComp)))
	return c
}

// sshValue finds the value of --ssh behind a blank, as docker compose takes it:
// ours may also stand without one, and then the value looks like a service.
func sshValue(value string, services []string) (string, []string) {
	isValue := func(word string) bool { return word == "default" || strings.Contains(word, "=") }
	if i := slices.IndexFunc(services, isValue); i >= 0 && value == "default" {
		return services[i], slices.Delete(slices.Clone(services), i, i+1)
	}
	return value, services
}

func (f buildFlags) validate() error {
	switch {
	case f.progress != "" && progressModes[f.progress] == "":
		return usagef("--progress %s: use auto, tty, plain, json or quiet", f.progress)
	case f.builder != "" && f.builder != "default":
		return usagef("--builder %s: the daemon has one builder: leave this out", f.builder)
	case f.push && f.check:
		return usagef("--check builds nothing that could be pushed")
	}
	for _, arg := range f.args {
		if arg == "" || arg[0] == '=' {
			return usagef("--build-arg %s: use KEY=VALUE", arg)
		}
	}
	if _, err := compose.Attestation(f.provenance); err != nil {
		return usagef("--provenance: %w", err)
	}
	if _, err := compose.Attestation(f.sbom); err != nil {
		return usagef("--sbom: %w", err)
	}
	return nil
}

func (a *app) build(ctx context.Context, f buildFlags, services []string) error {
	if err := f.validate(); err != nil {
		return err
	}
	if f.tag != "" || slices.ContainsFunc(services, func(s string) bool { return strings.Contains(s, "/") || strings.Trim(s, ".") == "" }) {
		return hinted{usagef("dhow build takes services of the Compose file, which also names their images; it is not docker build"),
			"dhow build, or DOCKER_HOST=" + a.address() + " docker build -t NAME ."}
	}
	p, err := a.load(ctx, services...)
	if err != nil {
		return err
	}
	chosen := slices.DeleteFunc(chosenServices(p.Stack, services, len(services) > 0 && !f.deps), func(name string) bool {
		_, ok := p.Build(name)
		return !ok
	})
	if len(chosen) == 0 {
		who := "the services have"
		if len(services) == 1 {
			who = "service " + services[0] + " has"
		}
		say(a.err, "note: there is nothing to build: %s no build section\n", who)
		return nil
	}
	o, err := a.buildOrder(p, chosen)
	if err != nil {
		return err
	}
	if err := f.apply(a, p, &o); err != nil {
		return err
	}
	if f.print {
		out := bakeFile(o, chosen)
		if f.push {
			out.push(p, chosen)
		}
		return printJSON(a.out, out)
	}
	c, err := a.startedDaemon(ctx)
	if err != nil {
		return err
	}
	if o, err = withSecrets(p, o); err != nil {
		return err
	}
	if _, err = a.solve(ctx, o); err != nil || !f.push {
		return err
	}
	return a.pushAll(ctx, c, pushedNames(p, chosen), f.quiet)
}

// pushedNames are those of images that have one of the file: others are no registry's.
func pushedNames(p *compose.Project, services []string) (out []string) {
	for _, name := range services {
		b, _ := p.Build(name)
		if p.NamesImage(name) {
			out = append(out, b.Tags...)
		}
	}
	return unique(out)
}

// apply changes the builds of an order as the flags say.
func (f buildFlags) apply(a *app, p *compose.Project, o *api.BuildOrder) error {
	args := map[string]string{}
	for _, text := range f.args {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			if value, ok = p.Variable(key); !ok {
				continue // as with docker build: the Dockerfile's own value counts
			}
		}
		args[key] = value
	}
	id, path, _ := strings.Cut(f.ssh, "=")
	if path == "" && id != "" && id != "default" {
		return usagef("--ssh %s: use default, or ID=PATH", f.ssh)
	}
	for name, b := range o.Builds {
		b.Args = merged(b.Args, args)
		if id != "" {
			b.SSH = merged(b.SSH, map[string]string{id: path})
		}
		b.Pull, b.NoCache = b.Pull || f.pull, b.NoCache || f.noCache
		if f.provenance != "" {
			b.Provenance, _ = compose.Attestation(f.provenance) // validated
		}
		if f.sbom != "" {
			b.SBOM, _ = compose.Attestation(f.sbom)
		}
		o.Builds[name] = b
	}
	o.Check = f.check
	if f.progress != "" {
		o.Progress = progressModes[f.progress]
	}
	if f.quiet {
		o.Progress = "quiet"
	}
	return nil
}

// merged is m with the entries of over in place of its own.
func merged(m, over map[string]string) map[string]string {
	if len(over) == 0 {
		return m
	}
	out := map[string]string{}
	for _, from := range []map[string]string{m, over} {
		for k, v := range from {
			out[k] = v
		}
	}
	return out
}

// buildOrder asks for the images of services, and of those that they build on.
func (a *app) buildOrder(p *compose.Project, services []string) (api.BuildOrder, error) {
	o := api.BuildOrder{Host: a.address(), Builds: map[string]stack.Build{}, Progress: a.buildProgress()}
	var add func(name string)
	add = func(name string) {
		b, ok := p.Build(name)
		if _, done := o.Builds[name]; done || !ok {
			return
		}
		o.Builds[name] = b
		for _, from := range b.Contexts {
			if other, ok := strings.CutPrefix(from, "service:"); ok {
				add(other)
			}
		}
	}
	for _, name := range services {
		if image := p.Stack.Services[name].Container.Image; strings.Contains(image, "@") {
			return o, fmt.Errorf("service %s: %s names its content, and a build makes another one: leave the digest out, or use --no-build", name, image)
		}
		add(name)
	}
	return o, nil
}

// orderToRun is buildOrder for images that are about to run: for the platforms
// of the nodes, as far as the file names several.
func (a *app) orderToRun(ctx context.Context, c *client.Client, p *compose.Project, services []string) (api.BuildOrder, error) {
	o, err := a.buildOrder(p, services)
	if err != nil {
		return o, err
	}
	var nodes []string
	for name, b := range o.Builds {
		if len(b.Platforms) < 2 {
			continue
		}
		if nodes == nil {
			if nodes, err = nodePlatforms(ctx, c); err != nil {
				return o, err
			}
		}
		b.Platforms = platformsToRun(b.Platforms, p.Stack.Services[name].Container.Platform, nodes)
		o.Builds[name] = b
	}
	return withSecrets(p, o)
}

// platformsToRun are those of named that a service needs which may say its own.
// Others could only be made by emulation, and would run nowhere. None is the
// builder's own.
func platformsToRun(named []string, own string, nodes []string) []string {
	if own != "" {
		return []string{own}
	}
	return slices.DeleteFunc(slices.Clone(named), func(platform string) bool {
		return !slices.ContainsFunc(nodes, func(n string) bool { return platform == n || strings.HasPrefix(platform, n+"/") })
	})
}

// goArch undoes what Docker's API does to names of architectures.
var goArch = map[string]string{"x86_64": "amd64", "aarch64": "arm64", "i686": "386", "armv7l": "arm"}

// nodePlatforms are those of all nodes, such as linux/arm64.
func nodePlatforms(ctx context.Context, c *client.Client) (out []string, err error) {
	nodes, err := c.Nodes(ctx, nil, client.Reading{Stale: true})
	for _, n := range nodes {
		at := n.Description.Platform
		out = append(out, at.OS+"/"+cmp.Or(goArch[at.Architecture], at.Architecture))
	}
	return unique(out), err
}

// buildProgress is how a build shows itself without a flag.
func (a *app) buildProgress() string {
	if mode := progressModes[a.getenv("BUILDKIT_PROGRESS")]; mode != "" {
		return mode
	}
	if !a.fancy(a.err) {
		return "plain"
	}
	return "auto"
}

// withSecrets puts the values of variables in place of their names: they may be
// of an env file, which only we have read.
func withSecrets(p *compose.Project, o api.BuildOrder) (api.BuildOrder, error) {
	for _, name := range slices.Sorted(maps.Keys(o.Builds)) {
		b := o.Builds[name]
		b.Secrets = slices.Clone(b.Secrets)
		for i, s := range b.Secrets {
			if s.Env == "" {
				continue
			}
			value, ok := p.Variable(s.Env)
			if !ok {
				return o, fmt.Errorf("service %s: secret %s of its build: variable %s is not set", name, s.ID, s.Env)
			}
			b.Secrets[i] = stack.BuildSecret{ID: s.ID, Data: []byte(value)}
		}
		o.Builds[name] = b
	}
	return o, nil
}
