package develop

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dhow-project/dhow/stack"
)

// A .dockerignore as > of PowerShell writes it: UTF-16.
func TestIgnoredInUTF16(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, ".dockerignore"), []byte("\xff\xfea\x00\r\x00\n\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Ignored(stack.Build{Context: dir}); err != nil || !slices.Equal(got, []string{"a"}) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestIgnoredReadsTheSameFileAsTheBuild(t *testing.T) {
	for name, c := range map[string]struct {
		files []string
		build stack.Build
		want  string
	}{
		"context":       {files: []string{"Dockerfile"}, want: ".dockerignore"},
		"own":           {files: []string{"Dockerfile", "Dockerfile.dockerignore"}, want: "Dockerfile.dockerignore"},
		"lower case":    {files: []string{"dockerfile", "dockerfile.dockerignore"}, want: "dockerfile.dockerignore"},
		"no Dockerfile": {files: []string{"Dockerfile.dockerignore"}, want: "Dockerfile.dockerignore"},
		"inline":        {files: []string{"Dockerfile.dockerignore"}, build: stack.Build{Inline: "FROM x"}, want: ".dockerignore"},
	} {
		c.build.Context = t.TempDir()
		for _, file := range append(c.files, ".dockerignore") { // each holds its own name
			if err := os.WriteFile(filepath.Join(c.build.Context, file), []byte(file), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := Ignored(c.build); err != nil || !slices.Equal(got, []string{c.want}) {
			t.Errorf("%s: read %q, %v; want %s", name, got, err, c.want)
		}
	}
}
