package dockerfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// DefaultName is the Dockerfile of a build that names none.
const DefaultName = "Dockerfile"

// Path returns the path of the Dockerfile called name ("" for the default) in a
// context directory. Like Docker, it falls back from Dockerfile to dockerfile. The
// file need not exist.
func Path(context, name string) string {
	path := cmp.Or(name, DefaultName)
	if !filepath.IsAbs(path) {
		path = filepath.Join(context, path)
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && filepath.Base(path) == DefaultName {
		lower := filepath.Join(filepath.Dir(path), strings.ToLower(DefaultName))
		if _, err := os.Lstat(lower); err == nil {
			return lower
		}
	}
	return path
}

// Find is like Path, but requires a regular file. It resolves a symlink that leads
// out of its directory, because only that directory is sent to the builder.
func Find(context, name string) (string, error) {
	path := Path(context, name)
	found, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		if like := similar(path); like != "" {
			return "", fmt.Errorf("no %s in %s: did you mean %s?", filepath.Base(path), filepath.Dir(path), like)
		}
		return "", fmt.Errorf("no %s in %s", filepath.Base(path), filepath.Dir(path))
	}
	if err != nil {
		return "", err
	}
	fi, err := os.Stat(found)
	if err == nil && !fi.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a file: name the Dockerfile itself", path)
	}
	if rel, ok := strings.CutPrefix(found, filepath.Dir(path)+"/"); ok && rel != "" {
		return path, err // the link is followed there, and PATH.dockerignore is found
	}
	return found, err
}

// similar is a file in the same directory that looks like a Dockerfile.
func similar(path string) string {
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return ""
	}
	for _, e := range entries {
		name := strings.ToLower(e.Name())
		if e.Type().IsRegular() && !strings.HasSuffix(name, ".dockerignore") &&
			(strings.Contains(name, "dockerfile") || strings.Contains(name, "containerfile")) {
			return e.Name()
		}
	}
	return ""
}
