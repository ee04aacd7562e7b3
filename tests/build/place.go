package build

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/tests/netlab"
)

// place is where builds happen: one daemon for all cases, as it has to serve them
// at the same time anyway.
type place struct{ *netlab.Host }

// files are the content of a directory, by path; "-> PATH" is a link.
type files map[string]string

// write makes a directory.
func (f files) write(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range f {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		var err error
		if to, link := strings.CutPrefix(content, "-> "); link {
			err = os.Symlink(to, path)
		} else {
			err = os.WriteFile(path, []byte(content), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// solve has dhow-build make images, as dhow does.
func (p *place) solve(t *testing.T, o api.BuildOrder, in netlab.Input) (api.BuildResult, string) {
	t.Helper()
	o.Host = p.Socket()
	if o.Progress == "" {
		o.Progress = "plain"
	}
	order, err := json.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}
	in.Stdin = string(order) + in.Stdin
	said := p.ExecWith(in, p.Bin("dhow-build"), "solve")
	var r api.BuildResult
	if err := json.Unmarshal([]byte(said.Stdout), &r); err != nil {
		t.Fatalf("dhow-build solve: %v: %s%s", err, said.Stdout, said.Stderr)
	}
	if (r.Error == "") != (said.Code == 0) {
		t.Errorf("dhow-build solve: exit code %d with error %q", said.Code, r.Error)
	}
	return r, said.Stderr
}

// one is the order of a single build.
func one(b stack.Build) api.BuildOrder {
	return api.BuildOrder{Builds: map[string]stack.Build{"it": b}}
}

// build makes one image, or fails the test.
func (p *place) build(t *testing.T, b stack.Build) (api.BuiltImage, string) {
	t.Helper()
	r, said := p.solve(t, one(b), netlab.Input{})
	if r.Error != "" {
		t.Fatalf("%s\n%s", r.Error, said)
	}
	return r.Images["it"], said
}

// refused is the error of a build that must fail, with all of these words in it.
func (p *place) refused(t *testing.T, b stack.Build, words ...string) {
	t.Helper()
	r, said := p.solve(t, one(b), netlab.Input{})
	if r.Error == "" {
		t.Errorf("it was built:\n%s", said)
	}
	for _, w := range words {
		if !strings.Contains(r.Error, w) {
			t.Errorf("the error lacks %q: %s", w, r.Error)
		}
	}
}
