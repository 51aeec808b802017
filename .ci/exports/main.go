// Command exports prints the exported names of packages, with their fields and methods. It includes
// the members of internal and unexported types that those names expose.
//
// Each argument has the form IMPORTPATH=FILE, where the file comes from "go list -export".
package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"strings"
)

func main() {
	log.SetFlags(0)
	for _, arg := range os.Args[1:] {
		path, file, _ := strings.Cut(arg, "=")
		open := func(string) (io.ReadCloser, error) { return os.Open(file) }
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
		if err != nil {
			log.Fatalf("exports: reading %s: %v", path, err)
		}

		for _, name := range pkg.Scope().Names() {
			printer{}.object(path, pkg.Scope().Lookup(name))
		}
	}
}

// A printer prints each field or method under the exported name that leads to it, so moving an
// internal type does not change the output. The map holds the types that are being printed, to stop
// at recursive ones.
type printer map[*types.Named]bool

// object prints obj and the names that it exposes, if it is exported.
func (p printer) object(parent string, obj types.Object) {
	if !obj.Exported() {
		return
	}
	name := parent + "." + obj.Name()
	fmt.Println(name)

	if named, ok := obj.Type().(*types.Named); ok && named.Obj() == obj {
		p.members(name, named)
		return
	}
	p.exposed(name, obj.Type())
}

// members prints the methods and fields of t, including promoted ones.
func (p printer) members(name string, t *types.Named) {
	if p[t] {
		return
	}
	p[t] = true
	defer delete(p, t)

	for method := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		p.object(name, method.Obj())
	}
	p.exposed(name, t.Underlying())
}

// exposed prints the members of the types in t that have no public name of their own.
func (p printer) exposed(name string, t types.Type) {
	switch t := t.(type) {
	case *types.Alias:
		declaredHere := name == types.TypeString(t, nil)
		if declaredHere || t.TypeParams() != nil || isHidden(t.Obj()) {
			p.exposed(name, t.Rhs())
		}
	case *types.Named:
		if isHidden(t.Obj()) {
			p.members(name, t)
		}
		for arg := range t.TypeArgs().Types() {
			p.exposed(name, arg)
		}
	case *types.Struct:
		for field := range t.Fields() {
			p.object(name, field)
			if field.Embedded() && !field.Exported() {
				p.exposed(name, field.Type())
			}
		}
	case *types.Interface:
		for method := range t.Methods() {
			p.object(name, method)
		}
	case *types.Signature:
		p.exposed(name, t.Params())
		p.exposed(name, t.Results())
	case *types.Tuple:
		for variable := range t.Variables() {
			p.exposed(name, variable.Type())
		}
	case *types.Map:
		p.exposed(name, t.Key())
		p.exposed(name, t.Elem())
	case interface{ Elem() types.Type }: // a pointer, slice, array, or channel
		p.exposed(name, t.Elem())
	}
}

// isHidden reports whether other modules cannot refer to a type by its name.
func isHidden(name *types.TypeName) bool {
	if name.Pkg() == nil { // a predeclared type
		return false
	}
	return !name.Exported() || strings.Contains(name.Pkg().Path()+"/", "/internal/")
}
