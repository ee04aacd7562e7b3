package dhow_test

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/stack/compose"
)

// These tests check the links and Compose snippets of the documentation.
// cmd/dhow parses its command lines, and tests/dockercli runs the API examples.

var (
	fencedBlock  = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	markdownLink = regexp.MustCompile(`\]\(([^): ]+)\)`) // without a colon, so no URLs
	headingLine  = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN _-]`)
	pageInCode   = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)
	adrInCode    = regexp.MustCompile(`\b(?:docs/adr/|ADR )(\d+)`)
	composeStart = regexp.MustCompile(`(?m)^ *(services|networks|volumes):$`)
	sectionEntry = regexp.MustCompile(`(?m)^  (\w+):`)
)

// pages returns the text of every page by its path.
func pages(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/adr/*.md"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no pages match %s: %v", pattern, err)
		}
		for _, file := range files {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			texts[file] = string(data)
		}
	}
	return texts
}

// prose returns a page without its fenced code blocks.
func prose(page string) string { return fencedBlock.ReplaceAllString(page, "") }

// anchors returns the anchors that GitHub derives from a page's headings.
func anchors(page string) []string {
	var names []string
	for _, m := range headingLine.FindAllStringSubmatch(prose(page), -1) {
		name := notInAnchor.ReplaceAllString(strings.ToLower(m[1]), "")
		names = append(names, strings.ReplaceAll(name, " ", "-"))
	}
	return names
}

// checkTarget checks that PATH or PATH#ANCHOR exists in the repository.
func checkTarget(texts map[string]string, target string) error {
	path, anchor, _ := strings.Cut(target, "#")
	if _, err := os.Stat(path); err != nil {
		return err
	}
	if anchor != "" && !slices.Contains(anchors(texts[path]), anchor) {
		return fmt.Errorf("%s has no heading #%s", path, anchor)
	}
	return nil
}

func TestLinksLeadSomewhere(t *testing.T) {
	texts := pages(t)
	for file, text := range texts {
		for _, m := range markdownLink.FindAllStringSubmatch(prose(text), -1) {
			target := filepath.Join(filepath.Dir(file), m[1])
			if strings.HasPrefix(m[1], "#") {
				target = file + m[1]
			}
			if err := checkTarget(texts, target); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}

func TestReadmeListsEveryPage(t *testing.T) {
	texts := pages(t)
	for file := range texts {
		if filepath.Dir(file) == "docs" && !strings.Contains(texts["README.md"], "]("+file+")") {
			t.Errorf("README.md does not link to %s", file)
		}
	}
}

// TestReferencesInCodeExist checks the pages and ADRs that messages, comments
// and scripts refer to.
func TestReferencesInCodeExist(t *testing.T) {
	texts := pages(t)
	for file, code := range codeFiles(t) {
		for _, target := range pageInCode.FindAllString(code, -1) {
			if err := checkTarget(texts, target); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
		for _, m := range adrInCode.FindAllStringSubmatch(code, -1) {
			if found, _ := filepath.Glob(fmt.Sprintf("docs/adr/%04s-*.md", m[1])); len(found) != 1 {
				t.Errorf("%s: %s matches %d files", file, m[0], len(found))
			}
		}
	}
}

// codeFiles returns the text of the Go files, scripts, units and YAML files.
func codeFiles(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "testdata" || slices.Contains([]string{".git", "bin", "build"}, path)):
			return fs.SkipDir
		case !d.Type().IsRegular() || !slices.Contains([]string{"", ".go", ".service", ".yaml", ".yml"}, filepath.Ext(path)):
			return nil
		}
		data, err := os.ReadFile(path)
		texts[path] = string(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return texts
}

// TestSnippetsLoad requires every yaml block to load as a Compose file, without
// warnings. A snippet in another kind of block would escape this, so it fails.
func TestSnippetsLoad(t *testing.T) {
	found := 0
	for file, text := range pages(t) {
		for _, m := range fencedBlock.FindAllStringSubmatch(text, -1) {
			if m[1] != "yaml" {
				continue
			}
			found++
			text = strings.Replace(text, m[0], "", 1)
			if err := loadSnippet(t, m[2]); err != nil {
				t.Errorf("%s: %v\n%s", file, err, m[2])
			}
		}
		if line := composeStart.FindString(text); line != "" {
			t.Errorf("%s: %q is outside a yaml block", file, line)
		}
	}
	if found == 0 {
		t.Error("no page has a yaml block")
	}
}

func loadSnippet(t *testing.T, snippet string) error {
	p, err := compose.Load(context.Background(), compose.Options{
		WorkingDir: t.TempDir(), Files: []string{"-"}, Stdin: []byte(withService(snippet)), ProjectName: "snippet",
	})
	if err == nil && len(p.Warnings) > 0 {
		return fmt.Errorf("warns: %v", p.Warnings)
	}
	return err
}

// withService completes a snippet that has only networks or only volumes. The
// loader skips unused ones, so the added service uses them all.
func withService(snippet string) string {
	section, _, _ := strings.Cut(snippet, ":")
	if section != "networks" && section != "volumes" {
		return snippet
	}
	var uses []string
	for _, m := range sectionEntry.FindAllStringSubmatch(snippet, -1) {
		use := m[1]
		if section == "volumes" {
			use += ":/" + use
		}
		uses = append(uses, use)
	}
	return fmt.Sprintf("%sservices: {app: {image: busybox, %s: [%s]}}\n", snippet, section, strings.Join(uses, ", "))
}

func TestExamplesLoad(t *testing.T) {
	files, err := filepath.Glob("examples/*/compose.yaml")
	if err != nil || len(files) < 3 {
		t.Fatalf("%d examples: %v", len(files), err)
	}
	for _, f := range files {
		p, err := compose.Load(context.Background(), compose.Options{WorkingDir: filepath.Dir(f)})
		if err != nil {
			t.Errorf("%s: %v", f, err)
			continue
		}
		for _, w := range p.Warnings {
			t.Errorf("%s: warns: %s", f, w)
		}
	}
}
