package compose

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	pathpkg "path"
	"slices"
	"strconv"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/dhow-project/dhow/stack"
)

// maxContent bounds one secret, config or profile; Swarm's limit is the same.
const maxContent = 500 << 10

// environment resolves env_file and environment, sorted.
func (l *load) environment(path string, c types.ContainerSpec) []string {
	vars := map[string]string{}
	own := c.Environment.Resolve(among(l.env))
	said := map[string]string{}
	for key, value := range own {
		if value != nil {
			said[key] = *value
		}
	}
	// A variable that a file mentions has the value that the container gets,
	// unless the process that runs us says another; .env comes last.
	around := among(environment(l.opt.Env), said, vars, l.env)
	for i, f := range c.EnvFiles {
		text, err := l.envText(f.Path)
		if err == nil {
			err = l.parseEnv(f.Path, text, f.Format, vars, around)
		}
		if errors.Is(err, os.ErrNotExist) && !bool(f.Required) {
			continue
		}
		l.failFile(path+".env_file", i, err)
	}
	env := types.MappingWithEquals{}
	for key, value := range vars {
		env[key] = &value
	}
	maps.Copy(env, own)
	return envList(env)
}

// envList is KEY=VALUE, and KEY alone for what has no value, sorted.
func envList(m types.MappingWithEquals) []string {
	var out []string
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if m[key] == nil {
			out = append(out, key)
		} else {
			out = append(out, key+"="+*m[key])
		}
	}
	return out
}

// failFile records what is wrong with a file that item i of a list names.
func (l *load) failFile(list string, i int, err error) {
	at := fmt.Sprintf("%s[%d]", list, i)
	if !l.has(at) {
		at = list
	}
	if err != nil {
		l.fail(at, "%s", err)
	}
}

// labels resolves label_file and labels.
func (l *load) labels(path string, c types.ContainerSpec) map[string]string {
	labels := map[string]string{}
	for i, file := range c.LabelFiles {
		l.failFile(path+".label_file", i, l.readEnvFile(file, "", labels, among(labels)))
	}
	maps.Copy(labels, c.Labels)
	return copied(labels)
}

func secretRefs(list []types.ServiceSecretConfig) []types.FileReferenceConfig {
	out := make([]types.FileReferenceConfig, len(list))
	for i, r := range list {
		out[i] = types.FileReferenceConfig(r)
	}
	return out
}

func configRefs(list []types.ServiceConfigObjConfig) []types.FileReferenceConfig {
	out := make([]types.FileReferenceConfig, len(list))
	for i, r := range list {
		out[i] = types.FileReferenceConfig(r)
	}
	return out
}

// fileRefs translates a service's secrets or configs; dir is where a name without a path goes.
func (l *load) fileRefs(path, dir string, list []types.FileReferenceConfig) []stack.FileRef {
	var out []stack.FileRef
	for i, r := range list {
		ref := stack.FileRef{Source: r.Source, Target: r.Target}
		if ref.Target == "" {
			ref.Target = r.Source
		}
		if !pathpkg.IsAbs(ref.Target) {
			ref.Target = pathpkg.Join(dir, ref.Target)
		}
		for _, id := range []struct {
			key, text string
			to        *int
		}{{"uid", r.UID, &ref.UID}, {"gid", r.GID, &ref.GID}} {
			if id.text == "" {
				continue
			}
			n, err := strconv.ParseUint(id.text, 10, 31)
			if err != nil {
				l.failItem(path, i, matchSource(r.Source), "%s %q is not a number", id.key, id.text)
			}
			*id.to = int(n)
		}
		if r.Mode != nil {
			mode := uint32(*r.Mode)
			ref.Mode = &mode
		}
		out = append(out, ref)
	}
	return out
}

// secrets reads the secrets that services use.
func (l *load) secrets(p *types.Project) map[string]stack.Secret {
	out := map[string]stack.Secret{}
	for _, key := range slices.Sorted(maps.Keys(p.Secrets)) {
		o := types.FileObjectConfig(p.Secrets[key])
		out[key] = stack.Secret{Name: o.Name, Key: key, External: bool(o.External), Data: l.content("secrets."+key, o), Labels: copied(o.Labels)}
	}
	return out
}

// configs reads the configs that services use.
func (l *load) configs(p *types.Project) map[string]stack.Config {
	out := map[string]stack.Config{}
	for _, key := range slices.Sorted(maps.Keys(p.Configs)) {
		o := types.FileObjectConfig(p.Configs[key])
		out[key] = stack.Config{Name: o.Name, Key: key, External: bool(o.External), Data: l.content("configs."+key, o), Labels: copied(o.Labels)}
	}
	return out
}

// content is what a secret or config holds.
func (l *load) content(path string, o types.FileObjectConfig) []byte {
	refused := false
	for _, r := range []struct {
		key    string
		given  bool
		reason string
	}{
		{"driver", o.Driver != "", "is not honoured"},
		{"driver_opts", len(o.DriverOpts) > 0, "is not honoured"},
		{"template_driver", o.TemplateDriver != "", "is not honoured"},
	} {
		if r.given {
			l.fail(path+"."+r.key, "%s", r.reason)
			refused = true
		}
	}
	if o.External {
		l.beside(path, func(key string) {
			l.fail(path+"."+key, "has no place in what is external: it is made elsewhere")
		})
	}
	if refused || bool(o.External) {
		return nil
	}
	var data []byte
	sources := 0
	if o.File != "" {
		sources++
		content, err := readLimited(o.File, maxContent)
		if err != nil {
			l.fail(path+".file", "%s: %s", l.display(o.File), l.cause(o.File, err))
		}
		data = content
	}
	if o.Environment != "" {
		sources++
		value, ok := l.env[o.Environment]
		if !ok {
			l.fail(path+".environment", "variable %s is not set", o.Environment)
		}
		data = []byte(value)
	} else if o.Content != "" {
		sources++
		data = []byte(o.Content)
	}
	if sources == 0 && l.has(path+".content") {
		return []byte{}
	}
	if sources != 1 {
		l.fail(path, "needs one of file, environment or content")
	}
	if len(data) > maxContent {
		l.fail(path, "is larger than %d KiB", maxContent>>10)
	}
	return data
}

// readLimited reads a regular file of at most limit bytes.
func readLimited(file string, limit int64) ([]byte, error) {
	info, err := os.Stat(file) // before opening: a named pipe would block
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("is not a regular file")
	case info.Size() > limit:
		return nil, fmt.Errorf("is larger than %d KiB", limit>>10)
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit))
}
