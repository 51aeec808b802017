// Package contents lists part of a model for diagnostics. For the library's own data types, it
// decodes only that part. For all others, it filters the result of List.
package contents

import (
	"iter"
	"reflect"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Query selects entries of a model.
type Query struct {
	Prefix   string // of their names
	Expected int    // the number of entries that the caller expects to read; it may read more
	MaxElems int    // the number of elements after which a set or list may be cut off
}

// An Entry is a name and a value, as [model.Lister] yields them.
type Entry struct {
	Name   string
	Value  any
	Latest *model.Update // the entry's latest write, or nil if the model does not report it
}

// ListOriginal returns the entries with a prefix if m is a type of package original, and otherwise
// nil. That package sets it when it is initialized.
var ListOriginal = func(model.Lister, string) iter.Seq2[string, any] { return nil }

// SharesPackage reports whether m points to a type from the same package as T. A type that only
// embeds one may override List to hide values, and its promoted methods may follow a nil pointer.
func SharesPackage[T any](m model.Lister) bool {
	t := reflect.TypeOf(m)
	return t.Kind() == reflect.Pointer && t.Elem().PkgPath() == reflect.TypeFor[T]().PkgPath()
}

// Search returns the entries of m that q selects, in the order of List.
func Search(m model.Lister, q Query) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		found := func(name string, value any, latest *model.Update) bool {
			return yield(Entry{Name: name, Value: value, Latest: latest})
		}
		entries := ListOriginal(m, q.Prefix)
		if entries == nil {
			model.Search(m, q.Prefix, q.Expected, q.MaxElems, found)
			return
		}
		for name, value := range entries {
			if strings.HasPrefix(name, q.Prefix) && !found(name, value, nil) {
				return
			}
		}
	}
}
