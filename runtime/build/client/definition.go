package client

import (
	"bytes"
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/moby/buildkit/client/llb"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/dhow-project/dhow/internal/dockerfile"
	"github.com/dhow-project/dhow/stack"
)

// define finds the Dockerfile.
func (in *inputs) define(name string, b stack.Build) error {
	_, local := in.trees["context"]
	in.dockerfile = cmp.Or(b.Dockerfile, dockerfile.DefaultName)
	file, text := dockerfile.DefaultName, []byte(b.Inline)
	if b.Inline != "" {
		in.dockerfile = "dockerfile_inline"
	} else {
		if in.dir == "" && !filepath.IsAbs(in.dockerfile) {
			in.attrs["filename"] = in.dockerfile // relative to the remote context
			return nil
		}
		var err error
		if in.dockerfile, err = dockerfile.Find(in.dir, in.dockerfile); err != nil {
			return err
		}
		if text, err = dockerfile.ReadText(in.dockerfile); err != nil {
			return err
		}
		file = filepath.Base(in.dockerfile)
	}
	in.attrs["filename"] = file
	ours := !customFrontend(text, b.Args)
	if ours {
		in.text = text
	}
	if local && ours {
		ignored, err := in.ignored()
		if err != nil {
			return err
		}
		state := definitionState(file, text, ignored)
		in.definition = &state
		return nil
	}
	in.attrs["dockerfilekey"] = "dockerfile"
	in.trees["dockerfile"] = tree{"dockerfile of " + name, memFS{file: text}}
	return nil
}

// definitionState returns a directory with the Dockerfile and its ignore file. It is
// sent with the request, because fetching both files takes the builder longer than
// the rest of a cached build.
func definitionState(file string, text, ignored []byte) llb.State {
	return llb.Scratch().File(
		llb.Mkfile("/"+file, 0o644, text).Mkfile("/"+file+".dockerignore", 0o644, ignored),
		llb.WithCustomName("[internal] load build definition from "+file))
}

// ignored is the content of the Dockerfile's own .dockerignore or of the
// context's. It is never empty: the builder would look for another one.
func (in *inputs) ignored() ([]byte, error) {
	path, text, err := dockerfile.ReadIgnore(in.dir, in.dockerfile)
	if err != nil {
		return nil, err
	}
	if path == "" {
		return []byte("# nothing\n"), nil
	}
	return append(text, '\n'), checkPatterns(path, text)
}

// checkPatterns finds the line that the builder would refuse without its number.
func checkPatterns(path string, text []byte) error {
	n := 0
	for line := range bytes.Lines(text) {
		n++
		patterns, err := ignorefile.ReadAll(bytes.NewReader(line))
		if err == nil {
			_, err = patternmatcher.New(patterns)
		}
		if err != nil {
			return fmt.Errorf("%s:%d: %s: %w", relative(path), n, bytes.TrimSpace(line), err)
		}
	}
	return nil
}

// customFrontend reports whether a third-party frontend reads the Dockerfile. Not
// all of them accept it as part of the request.
func customFrontend(text []byte, args map[string]string) bool {
	syntax, _, _, ok := parser.DetectSyntax(text)
	if by, given := args["BUILDKIT_SYNTAX"]; given {
		syntax, ok = by, true
	}
	return ok && !strings.HasPrefix(strings.TrimPrefix(syntax, "docker.io/"), "docker/dockerfile")
}
