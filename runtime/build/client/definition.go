package client

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/buildkit/client/llb"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/dhow-project/dhow/stack"
)

// define finds the Dockerfile.
func (in *inputs) define(name string, b stack.Build) error {
	_, local := in.trees["context"]
	in.dockerfile = cmp.Or(b.Dockerfile, defaultDockerfile)
	file, text := defaultDockerfile, []byte(b.Inline)
	if b.Inline != "" {
		in.dockerfile = "dockerfile_inline"
	} else {
		if !filepath.IsAbs(in.dockerfile) {
			if in.dir == "" {
				in.attrs["filename"] = in.dockerfile // inside what is fetched
				return nil
			}
			in.dockerfile = filepath.Join(in.dir, in.dockerfile)
		}
		var err error
		if in.dockerfile, err = findDockerfile(in.dockerfile); err != nil {
			return err
		}
		if text, err = readText(in.dockerfile); err != nil {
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

// readText reads a file that a Windows tool may have saved as UTF-16, as > of
// PowerShell does.
func readText(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	return text, err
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
	for _, path := range []string{in.dockerfile + ".dockerignore", filepath.Join(in.dir, ".dockerignore")} {
		if !filepath.IsAbs(path) {
			continue // of a Dockerfile or a context that is no file
		}
		if text, err := readText(path); err == nil {
			return append(text, '\n'), checkPatterns(path, text)
		}
	}
	return []byte("# nothing\n"), nil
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
