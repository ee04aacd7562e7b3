package upgrade

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/dhow-project/dhow/tests/netlab"
)

// excused are keys, or types with all their fields, that may go or differ, with
// the reason. Whatever else has gone is a promise that was broken.
var excused = map[string]string{
	"stack/compose.Variable":     "no command printed it and nothing stored it",
	"volumes/backup.Check":       "it was never encoded; the API sent api.BackupCheck",
	"cluster/dispatch.spec.data": "it holds the same JSON, decoded at once; see TestANodeUnderstandsAReleasedLeader",
	"POST /secrets/{rest...}":    "it refused them all; what there is has requests of its own",
	"DELETE /secrets/{rest...}":  "likewise",
	"POST /configs/{rest...}":    "likewise",
	"DELETE /configs/{rest...}":  "likewise",
}

// What a released commit offers is still there: commands and flags, requests,
// and the fields of what is stored and answered, with their types.
func TestWhatWasReleasedIsStillThere(t *testing.T) {
	for _, r := range Released(t) {
		t.Run(r.Commit, func(t *testing.T) {
			root := netlab.Root()
			compare(t, "the request", routes(t, r.Source()), routes(t, root))
			compare(t, "the field", fields(t, r.Source()), fields(t, root))
			ours := filepath.Join(root, "bin")
			if dir := os.Getenv("DHOW_BIN"); dir != "" {
				ours = dir
			}
			if _, err := os.Stat(filepath.Join(ours, "dhow")); err != nil {
				t.Skip("NOT RUN: commands and flags need bin/dhow (make build)")
			}
			compare(t, "on the command line", words(t, r.Programs()), words(t, ours))
		})
	}
}

// compare names what is in then and not in now. Values are what belongs to a
// promise, such as the type of a field.
func compare(t *testing.T, what string, then, now map[string]string) {
	t.Helper()
	if len(then) < 30 {
		t.Errorf("%s: only %d were found in the released commit", what, len(then))
	}
	for _, key := range slices.Sorted(maps.Keys(then)) {
		is, ok := now[key]
		switch {
		case excused[key] != "" || excused[key[:max(strings.LastIndexByte(key, '.'), 0)]] != "":
		case !ok:
			t.Errorf("%s %s has gone", what, key)
		case is != then[key]:
			t.Errorf("%s %s was %q and is %q", what, key, then[key], is)
		}
	}
}

var route = regexp.MustCompile(`^(GET|HEAD|POST|PUT|PATCH|DELETE) /`)

// routes are the patterns that the servers of a source tree answer.
func routes(t *testing.T, root string) map[string]string {
	out, consts := map[string]string{}, map[string]string{}
	files := parse(t, filepath.Join(root, "api", "server"))
	each := func(f func(ast.Node)) {
		for _, file := range files {
			ast.Inspect(file, func(n ast.Node) bool { f(n); return true })
		}
	}
	each(func(n ast.Node) {
		if v, ok := n.(*ast.ValueSpec); ok && len(v.Names) == len(v.Values) {
			for i, name := range v.Names {
				consts[name.Name] = written(v.Values[i], nil)
			}
		}
	})
	each(func(n ast.Node) {
		if e, ok := n.(ast.Expr); ok {
			if s := written(e, consts); route.MatchString(s) {
				out[s] = ""
			}
		}
	})
	return out
}

// written is the text of an expression of literals and names; "" for others.
func written(e ast.Expr, consts map[string]string) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if s, err := strconv.Unquote(e.Value); err == nil && e.Kind == token.STRING {
			return s
		}
	case *ast.Ident:
		return consts[e.Name]
	case *ast.BinaryExpr:
		if x, y := written(e.X, consts), written(e.Y, consts); x != "" && y != "" {
			return x + y
		}
	}
	return ""
}

// fields are the members of JSON objects of a source tree, as
// "package.Type.member", with their types. Whether a field is a pointer makes no
// difference in JSON.
func fields(t *testing.T, root string) map[string]string {
	out := map[string]string{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if name := d.Name(); path != root && (strings.HasPrefix(name, ".") || name == "testdata" || name == "build" || name == "tests") {
			return fs.SkipDir
		}
		pkg, err := filepath.Rel(root, path)
		for _, file := range parse(t, path) {
			for _, decl := range file.Decls {
				if gen, ok := decl.(*ast.GenDecl); ok && gen.Tok == token.TYPE {
					for _, spec := range gen.Specs {
						members(out, pkg, spec.(*ast.TypeSpec))
					}
				}
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func members(out map[string]string, pkg string, spec *ast.TypeSpec) {
	s, ok := spec.Type.(*ast.StructType)
	if !ok {
		return
	}
	for _, f := range s.Fields.List {
		if f.Tag == nil {
			continue
		}
		tag, _ := strconv.Unquote(f.Tag.Value) // the parser has read it
		name, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ",")
		if name == "-" || reflect.StructTag(tag).Get("json") == "" {
			continue
		}
		if name == "" && len(f.Names) > 0 {
			name = f.Names[0].Name
		}
		if name != "" {
			owner := pkg + "." + spec.Name.Name
			out[cmp.Or(moved[owner], owner)+"."+name] = currentType(pkg, strings.ReplaceAll(types.ExprString(f.Type), "*", ""))
		}
	}
}

// parse reads the files of a package without its tests.
func parse(t *testing.T, dir string) (out []*ast.File) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, f)
	}
	return out
}

var (
	header  = regexp.MustCompile(`^\S.*:$`)
	command = regexp.MustCompile(`^  ([a-z][a-z-]*)  +\S`)
	alias   = regexp.MustCompile(`[a-z][a-z-]*`)
	flag    = regexp.MustCompile(`^ +(?:(-\w), |    )--([\w-]+)( \S+)?(?:  |$)`)
)

// words are the commands, aliases and flags that the help of a program tells.
func words(t *testing.T, programs string) map[string]string {
	out := map[string]string{}
	var mu sync.Mutex // guards out
	var ask func(path string) error
	ask = func(path string) error {
		text, err := exec.Command(filepath.Join(programs, "dhow"), append(strings.Fields(path), "--help")...).Output()
		if err != nil {
			return fmt.Errorf("dhow%s --help: %w", path, err)
		}
		var below []string
		section := ""
		mu.Lock()
		for _, line := range strings.Split(string(text), "\n") {
			switch {
			case header.MatchString(line):
				section = line
			case section == "Aliases:":
				for _, a := range alias.FindAllString(line, -1) {
					out["dhow"+path+", also "+a] = ""
				}
			case section == "Flags:":
				if f := flag.FindStringSubmatch(line); f != nil {
					value := "alone"
					if f[3] != "" {
						value = "with a value"
					}
					out["dhow"+path+" --"+f[2]] = strings.TrimSpace(f[1] + " " + value)
				}
			case section != "" && section != "Usage:" && section != "Examples:":
				if c := command.FindStringSubmatch(line); c != nil && c[1] != "help" {
					below = append(below, path+" "+c[1])
					out["dhow"+path+" "+c[1]] = ""
				}
			}
		}
		mu.Unlock()
		errs := make(chan error, len(below))
		for _, b := range below {
			go func() { errs <- ask(b) }()
		}
		for range below {
			if e := <-errs; e != nil {
				err = e
			}
		}
		return err
	}
	if err := ask(""); err != nil {
		t.Fatal(err)
	}
	return out
}
