//go:build long || race

package calls

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const root = "../../../../../.."

var packageDirs = []string{"gossip", "model", "gossip/group", "gossip/blob", "gossip/sealed"}

// withoutRow lists the methods that take a context or return an error, but neither write nor wait.
// An entry is a method of any type, a type, or a method of one type.
var withoutRow = []string{
	// Reads, conversions, and settings in memory.
	"Validate", "Unwrap", "MarshalText", "UnmarshalText", "Lookup", "Err", "sealed.Keyring",
	"sealed.Map.Get", "sealed.Map.GetAll", "sealed.Map.GetWithExpiry", "gossip.TLSFiles.Config",
	"gossip.Node.Listen", "gossip.Node.SetKeys", "blob.Reader.Seek", "blob.Reader.Close",
	"gossip.RateStatus",

	// The parts of an edit, and the methods that only the node calls.
	"model.MapEdit", "sealed.Edit", "Bind", "Tend", "model.SealedCodec",
}

// TestTableIsComplete checks that the table has the methods that the source has, and no others.
func TestTableIsComplete(t *testing.T) {
	var methods, rows []string
	for _, dir := range packageDirs {
		methods = append(methods, methodsThatMayWait(t, filepath.Join(root, dir))...)
	}
	for _, r := range table {
		method, _, _ := strings.Cut(r.name, " ")
		rows = append(rows, method)
		if !slices.Contains(methods, method) {
			t.Errorf("the row %q names no method", r.name)
		}
	}

	for _, method := range methods {
		dot := strings.LastIndex(method, ".")
		names := []string{method, method[:dot], method[dot+1:]}
		isExempt := slices.ContainsFunc(names, func(name string) bool { return slices.Contains(withoutRow, name) })
		if !isExempt && !slices.Contains(rows, method) {
			t.Errorf("%s has no row", method)
		}
	}
}

// methodsThatMayWait returns a package's exported methods that take a context or return an error.
func methodsThatMayWait(t *testing.T, dir string) (methods []string) {
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}

		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Recv == nil || !f.Name.IsExported() {
				continue
			}
			receiver := strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")
			receiver, _, _ = strings.Cut(receiver, "[")
			mayWait := hasType(f.Type.Params, "context.Context") || hasType(f.Type.Results, "error")
			if ast.IsExported(receiver) && mayWait {
				methods = append(methods, file.Name.Name+"."+receiver+"."+f.Name.Name)
			}
		}
	}
	return methods
}

func hasType(fields *ast.FieldList, name string) bool {
	return fields != nil && slices.ContainsFunc(fields.List, func(f *ast.Field) bool { return types.ExprString(f.Type) == name })
}
