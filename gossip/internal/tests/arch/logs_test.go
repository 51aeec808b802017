//go:build long

package arch

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// logSchema returns the type of each field in the manual's table.
func logSchema(t *testing.T) map[string]string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(root, "gossip/docs/logs.md"))
	if err != nil {
		t.Fatal(err)
	}
	schema := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| (`.+?`) \\| (\\w+) \\|").FindAllStringSubmatch(string(page), -1) {
		for name := range strings.SplitSeq(strings.ReplaceAll(row[1], "`", ""), ", ") {
			if schema[name] != "" || !regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`).MatchString(name) {
				t.Errorf("logs.md: the field %q is listed twice, or is not in snake_case", name)
			}
			schema[name] = row[2]
		}
	}
	return schema
}

// logType returns the manual's name for a type. Other types keep their Go names, which match no
// field, because handlers differ in how they encode them.
func logType(t types.Type) string {
	if types.Implements(t, types.Universe.Lookup("error").Type().Underlying().(*types.Interface)) {
		return "string"
	}
	switch name := types.Default(t).String(); name {
	case "string":
		return "string"
	case "int", "int64", "uint32", "uint64":
		return "number"
	case "bool":
		return "boolean"
	case "[]string":
		return "list"
	case "time.Duration":
		return "duration"
	case "time.Time":
		return "time"
	default:
		return name
	}
}

// logFields returns the arguments of a call that are log fields. A log function is one whose
// parameters end in (msg string, args ...any), or a method of slog that takes only fields.
func logFields(call *ast.CallExpr, info *types.Info) (fields []ast.Expr, ok bool) {
	sig, ok := info.TypeOf(call.Fun).(*types.Signature)
	if !ok || !sig.Variadic() {
		return nil, false
	}
	last := sig.Params().Len() - 1
	if pkg := sig.Params().At(last).Pkg(); pkg != nil && pkg.Path() == "log/slog" || last > 0 && sig.Params().At(last-1).Name() == "msg" {
		return call.Args[min(last, len(call.Args)):], true
	}
	return nil, false
}

// checkLogs returns the log fields in a file that don't match the schema, and records all in used.
func checkLogs(fset *token.FileSet, f *ast.File, info *types.Info, schema map[string]string, used map[string]bool) (bad []string) {
	pairs := func(args []ast.Expr) {
		for ; len(args) > 0; args = args[2:] {
			at, key := fset.Position(args[0].Pos()), info.Types[args[0]].Value
			if key == nil || key.Kind() != constant.String || len(args) == 1 {
				bad = append(bad, fmt.Sprintf("%v: want a constant field name and a value", at))
				return
			}
			name := constant.StringVal(key)
			used[name] = true
			if got := logType(info.TypeOf(args[1])); got != schema[name] {
				bad = append(bad, fmt.Sprintf("%v: the log field %q has type %s, but gossip/docs/logs.md says %q", at, name, got, schema[name]))
			}
		}
	}
	for _, decl := range f.Decls {
		var built [][]ast.Expr // the elements that the function puts into slices of type []any
		spreads := false       // the function passes such a slice to a log function
		ast.Inspect(decl, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CompositeLit:
				if fmt.Sprint(info.TypeOf(n)) == "[]any" {
					built = append(built, n.Elts)
				}
			case *ast.CallExpr:
				fields, logs := logFields(n, info)
				switch {
				case n.Ellipsis.IsValid():
					spreads = spreads || logs
				case logs:
					pairs(fields)
				case types.ExprString(n.Fun) == "append" && fmt.Sprint(info.TypeOf(n)) == "[]any":
					built = append(built, n.Args[1:])
				}
			}
			return true
		})
		if fn, ok := decl.(*ast.FuncDecl); spreads || ok && fn.Name.Name == "Every" { // Every spreads through a helper
			for _, elements := range built {
				pairs(elements)
			}
		}
	}
	return bad
}

// Every log field of the library and the daemon has the name and the type that the manual lists.
func TestLogSchema(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("go", "list", "-buildvcs=false", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles", "./examples/kv", "./gossip/blob", "./gossip/group",
		"./gossip/original", "./gossip/sealed", "./gossip/signing", "./gossip/transport/memnet")
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	exports, fset := map[string]string{}, token.NewFileSet()
	imp := importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	schema, used := logSchema(t), map[string]bool{}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); { // dependencies come first
		var l listed
		if err := d.Decode(&l); err != nil {
			t.Fatal(err)
		}
		exports[l.ImportPath] = l.Export
		if pkg, ours := strings.CutPrefix(l.ImportPath, module); !ours || matches(pkg, pure) {
			continue
		}
		var files []*ast.File
		for _, name := range l.GoFiles {
			files = append(files, parse(t, fset, filepath.Join(l.Dir, name), nil))
		}
		info := check(fset, imp, l.ImportPath, files)
		for _, f := range files {
			for _, bad := range checkLogs(fset, f, info, schema, used) {
				t.Error(bad)
			}
		}
	}
	for name := range schema {
		if !used[name] {
			t.Errorf("gossip/docs/logs.md lists the field %q, which nothing logs", name)
		}
	}
}

func TestLogSchemaDetectsViolations(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]int{
		`warn("m", "peers", []string{})`:                0,
		`warn("m", "peers", 2)`:                         1,
		`warn("m", "err", "text")`:                      1,
		`warn("m", "peers")`:                            1,
		`key := "peers"; warn("m", key, []string{})`:    1,
		`args := []any{"peers", 2}; warn("m", args...)`: 1,
		`warn("m", append([]any{}, "peers", true)...)`:  1,
	} {
		fset := token.NewFileSet()
		f := parse(t, fset, "p.go", "package p; func warn(msg string, args ...any) {}; func f() {"+body+"}")
		if bad := checkLogs(fset, f, check(fset, nil, "p", []*ast.File{f}), map[string]string{"peers": "list"}, map[string]bool{}); len(bad) != want {
			t.Errorf("%s: got %q, want %d violations", body, bad, want)
		}
	}
}
