package docs

import (
	"go/doc"
	"go/format"
	"go/parser"
	"strings"
	"testing"
)

// The program that the API reference shows for an example must compile outside this module. So an
// example cannot use an internal package, or a helper from another file.
func TestExamplesAreCompletePrograms(t *testing.T) {
	c := newCompiler(t)
	for name, source := range readFiles(t, ".go") {
		if !strings.Contains(source, "\nfunc Example") {
			continue
		}
		f, err := parser.ParseFile(c.fset, name, source, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range doc.Examples(f) {
			if e.Play == nil {
				t.Errorf("%s: Example%s depends on another file", name, e.Name)
				continue
			}
			var program strings.Builder
			if err := format.Node(&program, c.fset, e.Play); err != nil {
				t.Fatal(err)
			}
			if strings.Contains(program.String(), "/internal/") {
				t.Errorf("%s: Example%s imports an internal package", name, e.Name)
			} else if err := c.checkFile(program.String(), false); err != nil {
				t.Errorf("%s: Example%s: %v", name, e.Name, err)
			}
		}
	}
}
