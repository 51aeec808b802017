package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"regexp"
	"slices"
	"testing"
)

// configRow matches a table row whose first cell is one name in backquotes.
var configRow = regexp.MustCompile("(?m)^\\| `(\\w+)` \\|")

func TestConfigPageListsEveryField(t *testing.T) {
	pages := readPages(t)
	tables := pages[guideDir+"/config.md"].prose
	var rows []string
	for _, m := range configRow.FindAllStringSubmatch(tables, -1) {
		rows = append(rows, m[1])
	}
	fields := configFields(t)
	for _, name := range fields {
		if !slices.Contains(rows, name) {
			t.Errorf("config.md has no row for gossip.Config.%s", name)
		}
	}
	for _, name := range rows {
		if !slices.Contains(fields, name) {
			t.Errorf("config.md has a row for %s, which is not a field of gossip.Config", name)
		}
	}
}

// configFields returns the names of the exported fields of gossip.Config.
func configFields(t *testing.T) []string {
	t.Helper()
	const file = "gossip/config.go"
	source, err := fs.ReadFile(repository(), file)
	if err != nil {
		t.Fatal(err)
	}
	f, err := parser.ParseFile(token.NewFileSet(), file, source, 0)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for n := range ast.Preorder(f) {
		spec, ok := n.(*ast.TypeSpec)
		if !ok || spec.Name.Name != "Config" {
			continue
		}
		config, ok := spec.Type.(*ast.StructType)
		if !ok {
			continue
		}
		for _, field := range config.Fields.List {
			for _, name := range field.Names {
				if name.IsExported() {
					names = append(names, name.Name)
				}
			}
		}
	}
	if len(names) == 0 {
		t.Fatalf("%s has no struct Config with exported fields", file)
	}
	return names
}
