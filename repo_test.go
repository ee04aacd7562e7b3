package dhow_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"sort"
	"strings"
	"testing"
)

const module = "github.com/dhow-project/dhow"

// goFile is one parsed source file.
type goFile struct {
	path  string // from the root
	dir   string // "" is the root
	test  bool
	lines int
	ast   *ast.File
	fset  *token.FileSet
}

func (f goFile) imports() []string {
	var out []string
	for _, i := range f.ast.Imports {
		out = append(out, strings.Trim(i.Path.Value, `"`))
	}
	return out
}

func sources(t *testing.T) []goFile {
	t.Helper()
	var files []goFile
	err := filepath.WalkDir(".", func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if p != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || p == "build") {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(p, ".go") {
			return nil
		}
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, p, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		dir := filepath.ToSlash(filepath.Dir(p))
		if dir == "." {
			dir = ""
		}
		files = append(files, goFile{
			path: filepath.ToSlash(p), dir: dir, test: strings.HasSuffix(p, "_test.go"),
			lines: fset.File(f.Pos()).LineCount(), ast: f, fset: fset,
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// within says whether dir is one of the patterns; "a/b/..." takes what is below a/b as well.
func within(dir string, patterns ...string) bool {
	for _, p := range patterns {
		base, tree := strings.CutSuffix(p, "/...")
		if dir == base || tree && strings.HasPrefix(dir, base+"/") {
			return true
		}
	}
	return false
}

// layers says which of our own packages a package may import. The first row
// that matches counts. Wiring packages may import all.
var layers = []struct {
	who    []string
	may    []string
	reason string
}{
	{[]string{"stack"}, nil, "nouns import the standard library only"},
	{[]string{"runtime"}, []string{"stack"}, "nouns of the node side"},
	{[]string{"runtime/events"}, []string{"runtime"}, "an event bus carries nouns"},
	{[]string{"stack/compose"}, []string{"stack"}, "an adapter from files to nouns"},
	{[]string{"stack/plan"}, []string{"stack"}, "a pure subject"},
	{[]string{"overlaynet/ipam"}, []string{"stack"}, "a pure subject"},
	{[]string{"overlaynet/desired"}, []string{"stack", "overlaynet/ipam"}, "a pure subject, independent of the data path"},
	{[]string{"overlaynet/datapath"}, []string{"overlaynet/desired"}, "a data path sees desired states, never their inputs"},
	{[]string{"overlaynet/hostport"}, []string{"stack", "runtime", "overlaynet/desired"}, "a subject declares the interfaces it needs"},
	{[]string{"overlaynet"}, []string{"stack", "runtime", "overlaynet/ipam", "overlaynet/desired", "overlaynet/datapath", "overlaynet/hostport"}, "a subject declares the interfaces it needs"},
	{[]string{"overlaynet/nettest"}, nil, "a harness for kernel tests knows no subject"},
	{[]string{"overlaynet/..."}, []string{"stack", "runtime", "overlaynet", "overlaynet/ipam", "overlaynet/desired", "overlaynet/datapath", "overlaynet/hostport"}, "adapters never import each other"},
	{[]string{"volumes"}, []string{"stack", "runtime", "volumes/internal/...", "internal/durable"}, "a subject declares the interfaces it needs"},
	{[]string{"volumes/internal/..."}, []string{"stack", "runtime", "volumes", "volumes/internal/...", "internal/durable"}, "how files are written is one matter, on a full disk too"},
	{[]string{"volumes/volumestest"}, []string{"stack", "runtime", "volumes", "volumes/..."}, "wires the drivers for tests"},
	{[]string{"volumes/backup/..."}, []string{"stack", "runtime", "volumes", "volumes/internal/...", "volumes/backup", "volumes/backup/archive", "internal/durable"}, "engines of one subject share its archive format"},
	{[]string{"volumes/backup"}, []string{"stack", "runtime", "volumes", "volumes/internal/...", "volumes/backup/archive", "internal/durable"}, "engines of one subject share its archive format"},
	{[]string{"volumes/..."}, []string{"stack", "runtime", "volumes", "volumes/internal/..."}, "adapters never import each other"},
	{[]string{"runtime/agent"}, []string{"stack", "runtime", "internal/durable"}, "a subject declares the interfaces it needs"},
	{[]string{"runtime/oci", "runtime/health"}, []string{"stack", "runtime"}, "translation of nouns"},
	{[]string{"runtime/image/..."}, []string{"stack", "runtime", "runtime/image/...", "internal/boltfile", "internal/logins", "internal/durable"}, "adapters never import each other"},
	{[]string{"runtime/build"}, []string{"api", "stack", "runtime", "internal/durable"}, "the daemon's side: starts the builder"},
	{[]string{"runtime/build/client"}, []string{"api", "api/client", "stack", "runtime", "runtime/build/hostgateway", "runtime/image/lend", "internal/dockerfile", "internal/logins"}, "a client: knows the daemon by its socket only"},
	{[]string{"runtime/build/frontend"}, nil, "reads Dockerfiles, as BuildKit asks for it"},
	{[]string{"runtime/build/..."}, []string{"api", "stack", "runtime", "runtime/build/...", "runtime/image", "runtime/image/lend", "internal/boltfile", "internal/durable", "internal/logins"}, "BuildKit on the daemon's image store"},
	{[]string{"cmd/dhow-build"}, []string{"runtime/build/..."}, "a program of its own, so that others stay small"},
	{[]string{"runtime/shim/...", "cmd/dhow-shim"}, []string{"stack", "runtime", "runtime/shim/..."}, "resident once per container: few imports"},
	{[]string{"runtime/runtimetest"}, []string{"stack", "runtime", "runtime/events"}, "a fake of the engine's callers"},
	{[]string{"runtime/engine"}, []string{"stack", "runtime", "runtime/events", "runtime/oci", "runtime/health", "runtime/shim/...", "overlaynet", "volumes", "internal/durable", "internal/sparse"}, "drives its own tools; other subjects by their types only"},
	{[]string{"cluster/state", "cluster/reconcile", "cluster/schedule"}, []string{"stack", "stack/plan", "cluster/state", "cluster/schedule"}, "pure subjects"},
	{[]string{"cluster/startorder"}, []string{"stack", "runtime"}, "reaches the state and other nodes through functions that it is given"},
	{[]string{"cluster/address"}, []string{"stack", "cluster/state", "overlaynet/ipam"}, "a pure subject; the leader and the nodes share one implementation of address pools"},
	{[]string{"cluster/view"}, []string{"stack", "stack/plan", "runtime", "cluster/state", "cluster/schedule", "cluster/address"}, "pure functions of a snapshot"},
	{[]string{"cluster/allocate", "cluster/vault"}, []string{"stack", "runtime", "cluster/state", "cluster/view", "cluster/seal"}, "they return changes; the caller stores them"},
	{[]string{"cluster/deploy"}, []string{"stack", "stack/plan", "runtime", "cluster/state", "cluster/schedule", "cluster/view", "cluster/allocate", "cluster/vault"}, "reaches consensus and other nodes through interfaces that it declares"},
	{[]string{"cluster/binding"}, []string{"stack", "cluster/state"}, "a pure subject"},
	{[]string{"cluster/probe"}, nil, "a subject declares the interfaces it needs"},
	{[]string{"cluster/loop"}, []string{"stack", "cluster/binding", "cluster/state", "cluster/schedule", "cluster/reconcile", "cluster/address"}, "wires the pure subjects, and is as pure itself"},
	{[]string{"cluster/consensus", "cluster/dispatch", "cluster/gossip"}, []string{"stack", "cluster/state", "internal/durable"}, "adapters never import each other"},
	{[]string{"cluster/identity", "cluster/seal"}, []string{"stack", "runtime", "internal/durable"}, "certificates and keys of one node: no network, no state"},
	{[]string{"cluster/discovery"}, nil, "candidate addresses; the caller verifies them"},
	{[]string{"cluster/port"}, []string{"stack", "runtime", "cluster/identity"}, "connections by identity; what they carry is others'"},
	{[]string{"cluster/node"}, []string{"stack", "stack/plan", "runtime", "runtime/agent", "runtime/shim/lease", "internal/durable", "cluster", "cluster/..."}, "wires a machine into a cluster"},
	{[]string{"cluster"}, []string{"stack", "stack/plan", "runtime", "internal/durable", "cluster/..."}, "wires the manager's parts"},
	{[]string{"api"}, []string{"stack", "stack/plan", "runtime"}, "types only"},
	{[]string{"api/client"}, []string{"api", "stack", "stack/plan", "runtime"}, "knows the wire, not the daemon"},
	{[]string{"api/readiness"}, []string{"api", "stack", "stack/plan"}, "a pure subject"},
	{[]string{"api/rollout", "api/follow"}, []string{"api", "api/client", "api/readiness", "stack", "stack/plan", "runtime"}, "they run in clients too, so they know the daemon by its API only"},
	{[]string{"api/server"}, []string{"api/...", "stack", "stack/plan", "runtime", "runtime/events", "cluster", "cluster/allocate", "cluster/deploy", "volumes/...", "internal/durable"}, "translation only; declares what it serves"},
	{[]string{"internal/daemon"}, []string{"..."}, "wires a node"},
	{[]string{"cmd/dhow/..."}, []string{"api", "api/client", "api/follow", "api/readiness", "api/rollout", "stack/...", "runtime", "internal/...", "cmd/dhow/..."}, "a thin client; the daemon comes from internal/daemon"},
	{[]string{"internal/..."}, []string{"stack", "runtime", "internal/..."}, "small helpers"},
	{[]string{"", "tests/..."}, []string{"..."}, "tests see all"},
}

// wallClock may be imported wherever package time may be asked for the time.
const wallClock = "internal/wallclock"

func TestImportsFollowTheLayers(t *testing.T) {
	for _, f := range sources(t) {
		if f.test {
			continue // tests may wire real neighbours
		}
		row := -1
		for i, l := range layers {
			if within(f.dir, l.who...) {
				row = i
				break
			}
		}
		if row < 0 {
			t.Errorf("%s: package %s has no row in the import table", f.path, f.dir)
			continue
		}
		for _, imp := range f.imports() {
			own, ok := strings.CutPrefix(imp, module+"/")
			if !ok || own == wallClock || within(own, layers[row].may...) || within("...", layers[row].may...) || own == f.dir {
				continue
			}
			t.Errorf("%s imports %s: %s", f.path, own, layers[row].reason)
		}
	}
}

// homes says which packages may import a third-party subject. The check of whole
// clusters reads the kernel and asks resolvers by itself: with the code that it
// checks, it would find what that code believes.
var homes = map[string][]string{
	"github.com/compose-spec/compose-go":   {"stack/compose"},
	"github.com/fsnotify/fsnotify":         {"internal/treewatch"},
	"github.com/hashicorp/raft":            {"cluster/consensus"},
	"github.com/hashicorp/raft-wal":        {"cluster/consensus"},
	"github.com/hashicorp/memberlist":      {"cluster/gossip"},
	"google.golang.org/grpc":               {"cluster/dispatch", "runtime/image/lend", "runtime/build/..."},
	"github.com/moby/buildkit":             {"runtime/build/..."},
	"github.com/vishvananda/netlink":       {"overlaynet/link", "overlaynet/lb", "overlaynet/nettest", "tests/cluster"},
	"github.com/google/nftables":           {"overlaynet/lb", "overlaynet/link"},
	"github.com/miekg/dns":                 {"overlaynet/dns", "tests/cluster"},
	"github.com/containerd/containerd":     {"runtime/image/...", "runtime/oci", "runtime/build/..."},
	"github.com/moby/patternmatcher":       {"internal/develop", "runtime/build/..."},
	"github.com/moby/moby/api":             {"api/server", "api/client", "api/follow", "api", "cmd/dhow", "runtime/build/classic", "tests/..."},
	"github.com/spf13/cobra":               {"cmd/dhow/..."},
	"github.com/distribution/distribution": {"tests/...", "runtime/image/imagetest"},
	"github.com/rogpeppe/go-internal":      {"tests/..."},
	"go.etcd.io/bbolt":                     {"runtime/image", "runtime/engine", "runtime/build/worker", "cluster/consensus", "internal/boltfile"},
}

func TestThirdPartySubjectsHaveOneHome(t *testing.T) {
	for _, f := range sources(t) {
		if f.test {
			continue
		}
		for _, imp := range f.imports() {
			for subject, dirs := range homes {
				if (imp == subject || strings.HasPrefix(imp, subject+"/")) && !within(f.dir, dirs...) {
					t.Errorf("%s imports %s, whose home is %s", f.path, imp, strings.Join(dirs, ", "))
				}
			}
		}
	}
}

// TestOnlyTheBuilderCarriesBuildKit: linked into dhow, its package initialisers
// cost every command 20 ms and 10 MB.
func TestOnlyTheBuilderCarriesBuildKit(t *testing.T) {
	imports := map[string][]string{}
	for _, f := range sources(t) {
		if !f.test {
			imports[f.dir] = append(imports[f.dir], f.imports()...)
		}
	}
	seen := map[string]bool{}
	var walk func(dir string, way []string)
	walk = func(dir string, way []string) {
		if seen[dir] {
			return
		}
		seen[dir] = true
		for _, imp := range imports[dir] {
			if strings.HasPrefix(imp, "github.com/moby/buildkit/") {
				t.Errorf("dhow imports %s by way of %s", imp, strings.Join(append(way, dir), ", "))
			}
			if own, ok := strings.CutPrefix(imp, module+"/"); ok {
				walk(own, append(way, dir))
			}
		}
	}
	walk("cmd/dhow", nil)
}

func TestNounsImportTheStandardLibraryOnly(t *testing.T) {
	for _, f := range sources(t) {
		if f.test || !within(f.dir, "stack", "runtime") {
			continue
		}
		for _, imp := range f.imports() {
			if strings.Contains(imp, ".") && imp != module+"/stack" {
				t.Errorf("%s imports %s: nouns import the standard library only", f.path, imp)
			}
		}
	}
}

// impure lists calls that make a decision depend on more than its arguments.
var impure = map[string][]string{
	"time":        {"Now", "Since", "Until", "After", "Sleep", "NewTimer", "NewTicker", "Tick"},
	"math/rand":   {"*"},
	"crypto/rand": {"*"},
	"os":          {"Getenv", "Open", "ReadFile", "Hostname", "Environ", "Stat"},
	"log/slog":    {"*"},

	module + "/" + wallClock: {"*"},
}

func TestPurePackagesStayPure(t *testing.T) {
	pure := []string{"api/readiness", "stack", "stack/plan", "cluster/state", "cluster/reconcile", "cluster/schedule", "cluster/loop", "cluster/binding", "cluster/address", "cluster/view", "overlaynet/ipam", "overlaynet/desired"}
	for _, f := range sources(t) {
		if f.test || !within(f.dir, pure...) {
			continue
		}
		for _, imp := range f.imports() {
			calls, ok := impure[strings.TrimSuffix(imp, "/v2")]
			if !ok {
				continue
			}
			name := filepath.Base(strings.TrimSuffix(imp, "/v2"))
			ast.Inspect(f.ast, func(n ast.Node) bool {
				sel, ok := n.(*ast.SelectorExpr)
				if !ok {
					return true
				}
				if x, ok := sel.X.(*ast.Ident); ok && x.Name == name && x.Obj == nil {
					for _, c := range calls {
						if c == "*" || c == sel.Sel.Name {
							t.Errorf("%s: %s.%s in a pure package: pass it as an argument", f.fset.Position(n.Pos()), name, sel.Sel.Name)
						}
					}
				}
				return true
			})
		}
	}
}

// TestDatesComeFromTheWallClock: no test can turn a date that package time supplies.
func TestDatesComeFromTheWallClock(t *testing.T) {
	date := regexp.MustCompile(`^time\.Now\(\)(\.Add\(.*\))?\.(Unix\w*|UTC|Format)$`)
	for _, f := range sources(t) {
		if f.test || within(f.dir, "tests/...") {
			continue
		}
		for n := range ast.Preorder(f.ast) {
			if sel, ok := n.(*ast.SelectorExpr); ok && date.MatchString(types.ExprString(sel)) {
				t.Errorf("%s: use wallclock.Now for a date, and keep a deadline as a time.Time", f.fset.Position(n.Pos()))
			}
		}
	}
}

// TestEveryPackageHasOneDoc: who opens a package knows where to begin.
func TestEveryPackageHasOneDoc(t *testing.T) {
	docs := map[string][]string{}
	for _, f := range sources(t) {
		if f.test || f.dir == "" {
			continue
		}
		if docs[f.dir] == nil {
			docs[f.dir] = []string{}
		}
		if f.ast.Doc != nil {
			docs[f.dir] = append(docs[f.dir], f.path)
		}
	}
	for dir, d := range docs {
		if len(d) != 1 || filepath.Base(d[0]) != "doc.go" {
			t.Errorf("package %s has its package comments in %v, want one in doc.go", dir, d)
		}
	}
}

func TestFilesAreOneConcept(t *testing.T) {
	for _, f := range sources(t) {
		if f.lines > 600 {
			t.Errorf("%s has %d lines: is it one concept?", f.path, f.lines)
		}
	}
}

func TestNoPackageIsCalledUtil(t *testing.T) {
	seen := map[string]bool{}
	for _, f := range sources(t) {
		seen[f.dir] = true
	}
	var dirs []string
	for d := range seen {
		dirs = append(dirs, d)
	}
	sort.Strings(dirs)
	for _, d := range dirs {
		switch filepath.Base(d) {
		case "util", "utils", "helper", "helpers", "common", "misc":
			t.Errorf("package %s: name it after what it does", d)
		}
	}
}
