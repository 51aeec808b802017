package arch

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"strings"
)

// purity checks one file of a pure package.
type purity struct {
	fset   *token.FileSet
	info   *types.Info
	order  map[int]bool      // lines that have an "// order:" comment, or follow one
	sorted map[ast.Node]bool // arguments of slices.Sorted and its variants
	bad    []string
}

// checkPurity returns the impure constructs in a file.
func checkPurity(fset *token.FileSet, f *ast.File, info *types.Info) []string {
	p := &purity{fset: fset, info: info, order: make(map[int]bool), sorted: make(map[ast.Node]bool)}
	for _, group := range f.Comments {
		for _, c := range group.List {
			if reason, ok := strings.CutPrefix(c.Text, "// order: "); ok && strings.TrimSpace(reason) != "" {
				p.order[fset.Position(c.Pos()).Line] = true
				p.order[fset.Position(group.End()).Line+1] = true
			}
		}
	}
	for _, spec := range f.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		bad := slices.ContainsFunc(impure, func(prefix string) bool { return within(path, prefix) })
		if bad && excepted[f.Name.Name] != path {
			p.report(spec, "import of %s", path)
		}
	}
	ast.Inspect(f, p.visit)
	return p.bad
}

func (p *purity) report(n ast.Node, format string, args ...any) {
	p.bad = append(p.bad, fmt.Sprintf("%v: %s", p.fset.Position(n.Pos()), fmt.Sprintf(format, args...)))
}

func (p *purity) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		p.report(n, "go statement")
	case *ast.SelectStmt:
		p.report(n, "select")
	case *ast.ChanType:
		p.report(n, "channel type")
	case *ast.SendStmt:
		p.report(n, "send")
	case *ast.UnaryExpr:
		if n.Op == token.ARROW {
			p.report(n, "receive")
		}
	case *ast.RangeStmt:
		p.ranges(n)
	case *ast.CallExpr:
		if fn := p.function(n.Fun, "slices"); fn != nil && strings.HasPrefix(fn.Name(), "Sorted") && len(n.Args) > 0 {
			p.sorted[n.Args[0]] = true
		}
		if fn := p.function(n.Fun, "maps"); fn != nil && slices.Contains([]string{"All", "Keys", "Values"}, fn.Name()) &&
			!p.sorted[n] && !p.order[p.fset.Position(n.Pos()).Line] {
			p.report(n, "maps.%s unsorted and without a comment \"// order: …\"", fn.Name())
		}
	case *ast.Ident:
		p.uses(n)
	}
	return true
}

func (p *purity) ranges(n *ast.RangeStmt) {
	t := p.info.TypeOf(n.X)
	if t == nil {
		return
	}
	switch t.Underlying().(type) {
	case *types.Chan:
		p.report(n, "range over a channel")
	case *types.Map:
		if (n.Key != nil || n.Value != nil) && !p.order[p.fset.Position(n.Pos()).Line] {
			p.report(n, "range over a map without a comment \"// order: …\"")
		}
	}
}

func (p *purity) uses(id *ast.Ident) {
	fn, ok := p.info.Uses[id].(*types.Func)
	if !ok || fn.Pkg() == nil || fn.Signature().Recv() != nil {
		return
	}
	switch path := fn.Pkg().Path(); {
	case slices.Contains(impureFuncs[path], fn.Name()):
		p.report(id, "%s.%s", path, fn.Name())
	case (path == "math/rand" || path == "math/rand/v2") && !strings.HasPrefix(fn.Name(), "New"):
		p.report(id, "global %s.%s", path, fn.Name())
	}
}

// function returns the function of package pkg that e refers to, or nil if there is none.
func (p *purity) function(e ast.Expr, pkg string) *types.Func {
	sel, ok := e.(*ast.SelectorExpr)
	if !ok {
		return nil
	}
	fn, ok := p.info.Uses[sel.Sel].(*types.Func)
	if !ok || fn.Pkg() == nil || fn.Pkg().Path() != pkg {
		return nil
	}
	return fn
}
