package compose

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"

	"github.com/dhow-project/dhow/stack"
)

// Build says how the image of a service is made; not ok: the files do not tell.
// Only the machine that has the files can build: it is no part of the stack.
// The service may be one that others build on, and that is not enabled itself.
func (p *Project) Build(service string) (b stack.Build, ok bool) {
	b, ok = p.builds[service]
	return b, ok
}

// BuildsAlways reports whether each up builds the service's image anew (pull_policy: build).
func (p *Project) BuildsAlways(service string) bool {
	s, err := p.model.GetService(service)
	return err == nil && s.Build != nil && s.PullPolicy == types.PullPolicyBuild
}

// NamesImage reports whether the files give the service's image a name. One
// without has a name of its build, and is in no registry.
func (p *Project) NamesImage(service string) bool {
	s, ok := p.model.AllServices()[service]
	return ok && s.Image != ""
}

// Variable is a variable as the files see it: of the environment, else of the env files.
func (p *Project) Variable(name string) (value string, ok bool) {
	value, ok = p.model.Environment[name]
	return value, ok
}

// imageOf is the name of a service's image. One that is only built is called
// PROJECT-SERVICE, as with docker compose.
func (l *load) imageOf(s types.ServiceConfig) string {
	if s.Image != "" || s.Build == nil {
		return s.Image
	}
	name := buildName(l.name, s.Name)
	if _, err := reference.ParseNormalizedNamed(name); err != nil {
		l.fail("services."+s.Name+".build", "%s is no name for an image: give it one with image", name)
		return ""
	}
	return name
}

func buildName(project, service string) string { return project + "-" + strings.ToLower(service) }

// IsBuildName reports whether the image of a service has its name from its
// build, not from the file. Nothing else than its stack uses it.
func IsBuildName(project string, s stack.Service) bool {
	return s.Build && s.Container.Image == buildName(project, s.Name)
}

// builds translates the build sections of the services that p has enabled, and
// of those that they build on.
func (l *load) builds(p *types.Project) map[string]stack.Build {
	all := p.AllServices()
	out := map[string]stack.Build{}
	var add func(name string, under []string)
	add = func(name string, under []string) {
		s := all[name]
		if _, done := out[name]; done || s.Build == nil {
			return
		}
		b := l.build(p, s)
		out[name] = b
		for _, key := range slices.Sorted(maps.Keys(b.Contexts)) {
			other, ok := strings.CutPrefix(b.Contexts[key], types.ServicePrefix)
			if !ok {
				continue
			}
			at := "services." + name + ".build.additional_contexts." + key
			switch base, exists := all[other]; {
			case !exists:
				l.fail(at, "there is no service %s", other)
			case base.Build == nil:
				l.fail(at, "service %s has no build; its image can be had with docker-image://%s", other, base.Image)
			case other == name || slices.Contains(under, other):
				l.fail(at, "service %s is itself built on %s", other, name)
			default:
				add(other, append(slices.Clone(under), name))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.Services)) {
		add(name, nil)
	}
	l.warnRivals(out)
	return out
}

// warnRivals tells of services that make different images of one name: all of
// them would run the one that was built last.
func (l *load) warnRivals(builds map[string]stack.Build) {
	makers := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(builds)) {
		for _, tag := range builds[name].Tags {
			other, taken := makers[tag]
			if taken && !reflect.DeepEqual(builds[other], builds[name]) {
				l.warnAt("services."+name+".build", "makes another %s than service %s does, and both would run the last one: give them two names with image", tag, other)
			}
			makers[tag] = name
		}
	}
}

// build translates one build section.
func (l *load) build(p *types.Project, s types.ServiceConfig) stack.Build {
	path, c := "services."+s.Name+".build", s.Build
	b := stack.Build{
		Context:       c.Context,
		Dockerfile:    c.Dockerfile,
		Inline:        c.DockerfileInline,
		Target:        c.Target,
		Args:          given(c.Args),
		Contexts:      copied(c.AdditionalContexts),
		Tags:          names(l.imageOf(s), c.Tags),
		Labels:        copied(c.Labels),
		Platforms:     c.Platforms,
		Secrets:       l.buildSecrets(p, path, c.Secrets),
		SSH:           l.buildSSH(c.SSH),
		Pull:          c.Pull,
		NoCache:       c.NoCache,
		NoCacheFilter: c.NoCacheFilter,
		CacheFrom:     l.caches(c.CacheFrom),
		CacheTo:       l.caches(c.CacheTo),
		Provenance:    l.attestation(path+".provenance", c.Provenance),
		SBOM:          l.attestation(path+".sbom", c.SBOM),
		Network:       c.Network,
		ExtraHosts:    sorted(c.ExtraHosts.AsList("=")),
		ShmSize:       int64(c.ShmSize),
		Ulimits:       ulimits(c.Ulimits),
		Privileged:    c.Privileged,
		Entitlements:  c.Entitlements,
	}
	if b.Network == "default" {
		b.Network = ""
	}
	l.checkBuild(path, s, b)
	if len(b.Platforms) == 0 && s.Platform != "" {
		b.Platforms = []string{s.Platform}
	}
	return b
}

// checkBuild refuses what cannot be honoured in a build section.
func (l *load) checkBuild(path string, s types.ServiceConfig, b stack.Build) {
	if i := s.Build.Isolation; i != "" && i != "default" {
		l.fail(path+".isolation", "is for Windows containers only")
	}
	if b.Context == "" { // where it is not said it is .
		at := path
		if l.has(path + ".context") {
			at += ".context"
		}
		l.fail(at, "names no directory; . is the one of the file")
	}
	if b.Inline != "" && b.Dockerfile != "" {
		l.fail(path+".dockerfile_inline", "and dockerfile exclude each other")
	}
	if !slices.Contains([]string{"", "host", "none"}, b.Network) {
		l.fail(path+".network", "%s is not honoured: a build has a network of its own, host or none", b.Network)
	}
	if s.Platform != "" && len(b.Platforms) > 0 && !slices.Contains(b.Platforms, s.Platform) {
		l.fail(path+".platforms", "lacks %s, the platform of the service", s.Platform)
	}
	for i, tag := range s.Build.Tags {
		if _, err := reference.ParseNormalizedNamed(tag); err != nil {
			l.fail(item(path+".tags", i), "%q is no name for an image: %s", tag, err)
		}
	}
	for i, e := range b.Entitlements {
		if !slices.Contains([]string{"network.host", "security.insecure"}, e) {
			l.fail(item(path+".entitlements", i), "%s is not honoured; network.host and security.insecure are", e)
		}
	}
}

// buildSecrets says where the secrets of a build are. They are read when it
// begins: who only runs an image need not have them.
func (l *load) buildSecrets(p *types.Project, path string, refs []types.ServiceSecretConfig) []stack.BuildSecret {
	var out []stack.BuildSecret
	for i, r := range refs {
		at := item(path+".secrets", i)
		o, ok := p.Secrets[r.Source]
		s := stack.BuildSecret{ID: r.Target, File: o.File, Env: o.Environment}
		if s.ID == "" {
			s.ID = r.Source
		}
		switch {
		case !ok:
			l.fail(at, "there is no secret %s", r.Source)
		case bool(o.External):
			l.fail(at, "secret %s is external, and its content does not leave the cluster: use one with file or environment", r.Source)
		case s.File == "" && s.Env == "":
			l.fail("secrets."+r.Source, "needs one of file or environment")
		case r.UID != "" || r.GID != "" || r.Mode != nil:
			l.fail(at, "uid, gid and mode are said in the Dockerfile: RUN --mount=type=secret,id=%s,mode=0400", s.ID)
		}
		out = append(out, s)
	}
	return out
}

// buildSSH are paths by ID. A list of keys has its first path resolved already.
func (l *load) buildSSH(keys types.SSHConfig) map[string]string {
	if len(keys) == 0 {
		return nil
	}
	out := map[string]string{}
	for _, k := range keys {
		paths := fields(k.Path, ",")
		for i := range paths {
			paths[i] = join(l.dir, paths[i])
		}
		out[k.ID] = strings.Join(paths, ",")
	}
	return out
}

// caches makes the directories of local caches absolute.
func (l *load) caches(list []string) []string {
	out := slices.Clone(list)
	for i, text := range out {
		parts := strings.Split(text, ",")
		if !slices.Contains(parts, "type=local") {
			continue
		}
		for j, part := range parts {
			if key, dir, ok := strings.Cut(part, "="); ok && (key == "src" || key == "dest") {
				parts[j] = key + "=" + join(l.dir, dir)
			}
		}
		out[i] = strings.Join(parts, ",")
	}
	return out
}

func (l *load) attestation(path, text string) string {
	out, err := Attestation(text)
	if err != nil {
		l.fail(path, "%s", err)
	}
	return out
}

// Attestation reads what provenance and sbom can be: a switch, or settings such
// as mode=max. "" is none.
func Attestation(text string) (string, error) {
	on, err := strconv.ParseBool(text)
	switch {
	case err == nil && on:
		return "true", nil
	case err == nil || text == "":
		return "", nil
	case !strings.Contains(text, "="):
		return "", fmt.Errorf("%q is neither true nor false, nor settings such as mode=max", text)
	}
	return text, nil
}

// given are the arguments that have a value.
func given(m types.MappingWithEquals) map[string]string {
	out := map[string]string{}
	for key, value := range m {
		if value != nil {
			out[key] = *value
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

func item(list string, i int) string { return fmt.Sprintf("%s[%d]", list, i) }

// names are those of an image, each once.
func names(first string, more []string) []string {
	var out []string
	for _, name := range append([]string{first}, more...) {
		if name != "" && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// printable is the model in a form that loads again: with what services build on,
// also when it is not enabled itself, and with ssh keys as a list has them. Env
// files that came from a registry lie nowhere: their variables are written out.
func (p *Project) printable() *types.Project {
	vars := p.load != nil && len(p.load.vars) > 0
	if len(p.builds) == 0 && !vars {
		return p.model
	}
	q, all := *p.model, p.model.AllServices()
	q.Services = maps.Clone(q.Services)
	for name := range p.builds {
		s := all[name]
		b := *s.Build
		b.SSH = slices.Clone(b.SSH)
		for i, k := range b.SSH {
			if k.Path != "" {
				b.SSH[i] = types.SSHKey{ID: k.ID + "=" + k.Path}
			}
		}
		slices.SortFunc(b.SSH, func(x, y types.SSHKey) int { return strings.Compare(x.ID, y.ID) })
		s.Build = &b
		q.Services[name] = s
	}
	for name, s := range q.Services {
		if runs, ok := p.Stack.Services[name]; ok && vars {
			s.EnvFiles, s.Environment = nil, types.NewMappingWithEquals(runs.Container.Env)
			q.Services[name] = s
		}
	}
	return &q
}

// withoutBuilds is p for those who only run images. What only a build needs,
// such as its secrets, is no part of a stack.
func withoutBuilds(p *types.Project) *types.Project {
	q := *p
	q.Services = maps.Clone(p.Services)
	for name, s := range q.Services {
		s.Build = nil
		q.Services[name] = s
	}
	return &q
}
