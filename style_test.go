package dhow_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A styleRule inspects one syntax node of the package in dir. It returns what is
// wrong with the node, or "".
type styleRule func(dir string, n ast.Node) string

// violations applies the rule to every node of a file.
func (rule styleRule) violations(f goFile) (found []string) {
	for n := range ast.Preorder(f.ast) {
		if problem := rule(f.dir, n); problem != "" {
			found = append(found, f.fset.Position(n.Pos()).String()+": "+problem)
		}
	}
	return found
}

// hiddenStatement allows the init statement of an if or switch only to assign a
// value that the condition tests. A reader who skips a branch also skips its
// header, and would miss any other effect there.
func hiddenStatement(_ string, n ast.Node) string {
	init, conditions := header(n)
	if init == nil || assignsTested(init, conditions) {
		return ""
	}
	return "a statement is hidden in the condition: give it its own line"
}

// header returns the init statement of an if or switch, and everything that
// selects one of its branches.
func header(n ast.Node) (init ast.Stmt, conditions []ast.Node) {
	switch s := n.(type) {
	case *ast.IfStmt:
		_, rest := header(s.Else)
		return s.Init, append(rest, s.Cond)
	case *ast.TypeSwitchStmt:
		return s.Init, []ast.Node{s.Assign}
	case *ast.SwitchStmt:
		if s.Tag != nil {
			conditions = append(conditions, s.Tag)
		}
		for _, clause := range s.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, e)
			}
		}
		return s.Init, conditions
	}
	return nil, nil
}

func assignsTested(init ast.Stmt, conditions []ast.Node) bool {
	assign, ok := init.(*ast.AssignStmt)
	if !ok || assign.Tok != token.DEFINE && assign.Tok != token.ASSIGN {
		return false
	}
	tested := 0
	for _, target := range assign.Lhs {
		if slices.ContainsFunc(conditions, func(c ast.Node) bool { return mentions(c, target) }) {
			tested++
		}
	}
	if assign.Tok == token.ASSIGN { // "a, b = x, y" has two effects, "a, err = f()" has one
		return tested >= len(assign.Rhs)
	}
	return tested > 0
}

func mentions(root ast.Node, target ast.Expr) bool {
	want := types.ExprString(target)
	for n := range ast.Preorder(root) {
		if e, ok := n.(ast.Expr); ok && types.ExprString(e) == want {
			return true
		}
	}
	return false
}

var logCall = regexp.MustCompile(`\.((Debug|Info|Warn|Error)(Context)?|Log|With)$|^slog\.`)

// shortLogKey requires the log key "error", so that one filter finds every error
// in a daemon's log.
func shortLogKey(_ string, n ast.Node) string {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) < 2 {
		return ""
	}
	for _, arg := range call.Args[:len(call.Args)-1] {
		if lit, ok := arg.(*ast.BasicLit); ok && lit.Value == `"err"` && logCall.MatchString(types.ExprString(call.Fun)) {
			return `the log key is "error", not "err"`
		}
	}
	return ""
}

// vocabulary maps words that declared names must not contain to the term that
// swarmkit, etcd or libnetwork would use. A word that has an ordinary meaning
// elsewhere is checked only in the listed packages.
var vocabulary = map[string]struct {
	use string
	in  []string
}{
	"reign":   {use: "leader term"},
	"papers":  {use: "certificates"},
	"vigil":   {use: "failure detector"},
	"outcast": {use: "removed or unauthorized"},
	"told":    {use: "delta, reported or sent"},
	"crowd":   {"limit", []string{"cluster/..."}},
	"lane":    {"limit", []string{"cluster/..."}},
	"epoch":   {"membership", []string{"cluster/node"}},
	"board":   {"replicated table", []string{"cluster/..."}},
	"notice":  {"record", []string{"cluster/dispatch"}},
	"front":   {"published port", []string{"overlaynet/...", "cluster/...", "stack/..."}},
	"space":   {"sandbox", []string{"overlaynet"}},
	"door":    {"listener", []string{"cluster/...", "runtime/..."}},
	"desk":    {"server", []string{"runtime/..."}},
}

var (
	camelWord = regexp.MustCompile(`[A-Z]?[a-z]+`)
	testName  = regexp.MustCompile(`^(Test|Benchmark|Fuzz)`)
)

// privateWord keeps the vocabulary out of declared names, so that a reader who
// knows the field needs no dictionary. Test names are sentences and are exempt.
func privateWord(dir string, n ast.Node) string {
	for _, id := range declaredNames(n) {
		if id.Name == "sortedKeys" {
			return "sortedKeys: write slices.Sorted(maps.Keys(m))"
		}
		if testName.MatchString(id.Name) {
			continue
		}
		for _, word := range camelWord.FindAllString(id.Name, -1) {
			word = strings.ToLower(word)
			v, ok := vocabulary[word]
			if !ok {
				v, ok = vocabulary[strings.TrimSuffix(word, "s")]
			}
			if ok && (v.in == nil || within(dir, v.in...)) {
				return id.Name + ": say " + v.use + " instead of " + word
			}
		}
	}
	return ""
}

func declaredNames(n ast.Node) (names []*ast.Ident) {
	switch d := n.(type) {
	case *ast.FuncDecl:
		return []*ast.Ident{d.Name}
	case *ast.TypeSpec:
		return []*ast.Ident{d.Name}
	case *ast.ValueSpec:
		return d.Names
	case *ast.Field:
		return d.Names
	case *ast.AssignStmt:
		for _, target := range d.Lhs {
			if id, ok := target.(*ast.Ident); ok && d.Tok == token.DEFINE {
				names = append(names, id)
			}
		}
	}
	return names
}

// styleRules lists each rule with statements that it must reject and accept in
// package cluster/node.
var styleRules = []struct {
	name      string
	rule      styleRule
	bad, good []string
}{
	{
		name: "hidden statements", rule: hiddenStatement,
		bad: []string{
			`if delete(m, k); p == nil {}`, `if n++; n > 3 {}`, `if n += 2; n > 3 {}`, `if c <- 1; ok {}`,
			`if s.done = true; err != nil {}`, `if a, b = 1, 2; a > 0 {}`, `if v := f(); ok {}`,
			`switch f(); {}`, `switch f(); v.(type) {}`, `if ok {} else if f(); ok {}`,
		},
		good: []string{
			`if v, ok := m[k]; ok {}`, `if s.v, err = f(); err != nil {}`, `if s.v = f(); s.v.ok() {}`,
			`switch n := f(); { case n > 0: }`, `switch n := f(); n {}`,
		},
	},
	{
		name: "log key", rule: shortLogKey,
		bad:  []string{`s.log.Warn("close", "err", err)`, `log.With("err", err)`, `slog.Any("err", err)`},
		good: []string{`s.log.Warn("close", "error", err)`, `filepath.Join("err", name)`},
	},
	{
		name: "vocabulary", rule: privateWord,
		bad:  []string{`type epoch struct{}`, `var newPapers int`, `type t struct{ lanes int }`, `told := 1`, `var sortedKeys func()`},
		good: []string{`var foreign, frontend, plane int`, `var space int`},
	},
}

func TestStyle(t *testing.T) {
	files := sources(t)
	for _, r := range styleRules {
		t.Run(r.name, func(t *testing.T) {
			for _, f := range files {
				for _, v := range r.rule.violations(f) {
					t.Error(v)
				}
			}
		})
	}
}

func TestStyleRulesFire(t *testing.T) {
	for _, r := range styleRules {
		for _, code := range slices.Concat(r.bad, r.good) {
			fset := token.NewFileSet()
			f, err := parser.ParseFile(fset, "case.go", "package p; func _() { "+code+" }", 0)
			if err != nil {
				t.Fatal(err)
			}
			found := r.rule.violations(goFile{dir: "cluster/node", ast: f, fset: fset})
			if want := slices.Contains(r.bad, code); (len(found) > 0) != want {
				t.Errorf("%s: %s: found %q, want a violation: %t", r.name, code, found, want)
			}
		}
	}
}
