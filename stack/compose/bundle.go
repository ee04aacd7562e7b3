package compose

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/dhow-project/dhow/stack"
)

// Bundle is what others need to run the stack from a registry.
type Bundle struct {
	Files    []stack.File      // as they were typed: variables and profiles are left to who runs them
	Images   []string          // that the files build, also for profiles that are off, sorted
	Services map[string]string // the images of all services, by name
	Local    []string          // paths of this machine that the files name and that do not go along, sorted
}

// Bundle is refused, as Errors, when the files cannot be read without others
// beside them, or when an image has no name that a registry could know. With
// vars the env files of services go along.
func (p *Project) Bundle(vars bool) (Bundle, error) {
	l := *p.load
	l.errs = nil
	b := Bundle{Services: map[string]string{}}
	for _, src := range l.sources {
		if !slices.Contains(l.files, src.abs) {
			l.errs = append(l.errs, &Error{File: src.file, Msg: "is included or extended, and only the stack's own files are published; write `dhow config` into one file and publish that"})
			continue
		}
		name := filepath.Base(src.abs)
		if src.abs == "-" || isPublished(src.abs) {
			name = "compose.yaml"
		}
		b.Files = append(b.Files, stack.File{Name: name, Content: src.content})
	}
	services := p.model.AllServices()
	for _, name := range slices.Sorted(maps.Keys(services)) {
		l.bundle(&b, services[name], vars)
	}
	for _, f := range p.model.Secrets {
		b.Local = append(b.Local, f.File)
	}
	for _, f := range p.model.Configs {
		b.Local = append(b.Local, f.File)
	}
	b.Images, b.Local = distinct(b.Images), distinct(b.Local)
	return b, l.result()
}

func (l *load) bundle(b *Bundle, s types.ServiceConfig, vars bool) {
	path := "services." + s.Name
	for i, f := range s.EnvFiles {
		l.bundleVars(b, path+".env_file", i, f, vars)
	}
	if len(s.LabelFiles) > 0 {
		l.fail(path+".label_file", "stays on this machine; write its labels below labels to publish the stack")
	}
	if s.Build != nil && s.Image == "" {
		l.fail(path+".build", "makes an image that has no name for a registry; add image: REGISTRY/NAME to publish the stack")
	}
	b.Services[s.Name] = s.Image
	if s.Build != nil {
		b.Images = append(append(b.Images, s.Image), s.Build.Tags...)
	}
	for _, v := range s.Volumes {
		if v.Type == types.VolumeTypeBind && strings.HasPrefix(v.Source, l.dir+"/") {
			b.Local = append(b.Local, v.Source)
		}
	}
}

// bundleVars takes an env file along. There it lies beside the Compose file.
func (l *load) bundleVars(b *Bundle, list string, i int, f types.EnvFile, vars bool) {
	if !vars && !bool(f.Required) {
		b.Local = append(b.Local, f.Path)
		return
	}
	if !vars {
		l.failFile(list, i, errors.New("stays on this machine; publish it with --with-env, or write its variables below environment"))
		return
	}
	text, err := l.envText(f.Path)
	switch name := filepath.Base(f.Path); {
	case errors.Is(err, os.ErrNotExist) && !bool(f.Required):
	case err != nil:
		l.failFile(list, i, err)
	case filepath.Dir(f.Path) != l.dir:
		l.failFile(list, i, errors.New("has to lie in "+l.display(l.dir)+" to be published"))
	case !slices.ContainsFunc(b.Files, func(o stack.File) bool { return o.Vars && o.Name == name }):
		b.Files = append(b.Files, stack.File{Name: name, Content: []byte(text), Vars: true})
	}
}

// Pin adds a file by which services keep the images that they have now; digests
// are those of Services.
func (b *Bundle) Pin(digests map[string]string) error {
	type service struct {
		Image string `yaml:"image"`
	}
	pinned := map[string]service{}
	for name, image := range b.Services {
		if digest := digests[image]; digest != "" && !strings.Contains(image, "@") {
			pinned[name] = service{image + "@" + digest}
		}
	}
	data, err := yaml.Marshal(map[string]any{"services": pinned})
	if err == nil && len(pinned) > 0 {
		b.Files = append(b.Files, stack.File{Name: "image-digests.yaml", Content: data})
	}
	return err
}

// distinct sorts list, and drops what is empty or there twice.
func distinct(list []string) []string {
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(s string) bool { return s == "" })
}
