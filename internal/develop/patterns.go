package develop

import (
	"bytes"
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/dhow-project/dhow/internal/dockerfile"
	"github.com/dhow-project/dhow/stack"
)

// patterns are those of a .dockerignore, below a directory.
type patterns struct {
	dir   string
	match *patternmatcher.PatternMatcher
}

func newPatterns(dir string, list []string) (*patterns, error) {
	m, err := patternmatcher.New(list)
	if err != nil {
		return nil, fmt.Errorf("patterns of %s: %w", dir, err)
	}
	return &patterns{dir, m}, nil
}

// Ignored returns the patterns of the ignore file that the build uses, if any.
// b.Context must be an absolute path.
func Ignored(b stack.Build) ([]string, error) {
	var file string
	if b.Inline == "" {
		var err error
		if file, err = dockerfile.Find(b.Context, b.Dockerfile); err != nil {
			file = dockerfile.Path(b.Context, b.Dockerfile) // it may be created during the watch
		}
	}
	_, text, err := dockerfile.ReadIgnore(b.Context, file)
	if err != nil {
		return nil, err
	}
	return ignorefile.ReadAll(bytes.NewReader(text))
}

// matches says whether a pattern takes a path, or a directory that it is in.
func (p *patterns) matches(path string) bool {
	rel, err := filepath.Rel(p.dir, path)
	if err != nil || rel == "." || rel == ".." || strings.HasPrefix(rel, "../") {
		return false
	}
	ok, err := p.match.MatchesOrParentMatches(rel)
	return ok && err == nil
}

// matchesAll says whether the patterns take a directory with all that can be in it.
func (p *patterns) matchesAll(dir string) bool {
	if !p.matches(dir) {
		return false
	}
	rel, _ := filepath.Rel(p.dir, dir) // matches has done it
	for _, pattern := range p.match.Patterns() {
		if pattern.Exclusion() && reaches(pattern.String(), rel) {
			return false
		}
	}
	return true
}

// reaches says whether a pattern could take something below dir.
func reaches(pattern, dir string) bool {
	words := strings.Split(pattern, "/")
	for i, name := range strings.Split(dir, "/") {
		if i == len(words) || words[i] == "**" {
			return true
		}
		if ok, err := path.Match(words[i], name); !ok || err != nil {
			return false
		}
	}
	return true
}

// isTempFile reports whether a name belongs to an editor's temporary file or a
// tool's metadata.
func isTempFile(name string) bool {
	has := func(prefix, suffix string) bool {
		return len(name) > len(prefix+suffix) && strings.HasPrefix(name, prefix) && strings.HasSuffix(name, suffix)
	}
	switch name {
	case ".git", ".idea", "4913":
		return true
	}
	return has("", "~") || has(".", ".swp") || has(".", ".swo") || has(".", ".swn") || has(".", ".swx") || // vim
		has(".#", "") || has("#", "#") || // Emacs
		has("", "___jb_tmp___") || has("", "___jb_old___") || // JetBrains
		has(".", ".kate-swp") || has(".goutputstream-", "") // editors of desktops
}

// hasTempComponent reports whether isTempFile matches any component between dir and path.
func hasTempComponent(dir, path string) bool {
	for name := range strings.SplitSeq(strings.TrimPrefix(path, dir), "/") {
		if isTempFile(name) {
			return true
		}
	}
	return false
}
