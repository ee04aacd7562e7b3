package client

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/util/suggest"
)

// builtinArgs matches the args that need no ARG: proxy, platform and BuildKit settings.
var builtinArgs = regexp.MustCompile(`^((?i:\w+_PROXY)|(BUILD|TARGET)(PLATFORM|OS|ARCH|VARIANT)|BUILDKIT_\w+|SOURCE_DATE_EPOCH)$`)

// declared adds the names of a Dockerfile's ARGs; false: only the builder reads it.
func (in *inputs) declared(names map[string]bool) bool {
	if in.text == nil {
		return false
	}
	file, err := parser.Parse(bytes.NewReader(in.text))
	if err != nil {
		return false // the builder tells what is wrong
	}
	for _, line := range file.AST.Children {
		if strings.EqualFold(line.Value, "onbuild") && line.Next != nil && len(line.Next.Children) > 0 {
			line = line.Next.Children[0]
		}
		if !strings.EqualFold(line.Value, "arg") {
			continue
		}
		for n := line.Next; n != nil; n = n.Next {
			name, _, _ := strings.Cut(n.Value, "=")
			names[name] = true
		}
	}
	return true
}

// unused warns about args that no Dockerfile in the request declares, which BuildKit
// ignores silently. An arg that any of them declares is not reported.
func unused(jobs map[string]*job) (out []string) {
	names := map[string]bool{}
	for _, j := range jobs {
		if !j.inputs.declared(names) {
			return nil
		}
	}
	warned := map[string]bool{}
	for _, j := range jobs {
		for name := range j.build.Args {
			if !names[name] && !builtinArgs.MatchString(name) {
				warned[name] = true
			}
		}
	}
	known := slices.Sorted(maps.Keys(names))
	for _, name := range slices.Sorted(maps.Keys(warned)) {
		text := fmt.Sprintf("build arg %s: no Dockerfile has an ARG for it", name)
		if like, ok := suggest.Search(name, known, true); ok {
			text += " (did you mean " + like + "?)"
		}
		out = append(out, text)
	}
	return out
}
