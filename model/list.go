package model

import (
	"fmt"
	"iter"
	"slices"
)

// Lister is a [Model] whose contents can be listed without knowing its value type, for example by a
// debug page. All models in this package implement it.
type Lister interface {
	Model
	// List returns an iterator over the model's names and values. No lock is held while the loop
	// body runs, so it may write to the model. A value that cannot be decoded may be yielded as an
	// error.
	List() iter.Seq2[string, any]
}

var (
	_ Lister = (*Map[int])(nil)
	_ Lister = (*Counter)(nil)
	_ Lister = (*Set[int])(nil)
	_ Lister = (*Register[int])(nil)
	_ Lister = (*Log[int])(nil)
	_ Lister = (*Presence[int])(nil)
	_ Lister = (*List[int])(nil)
	_ Lister = (*Text)(nil)
)

// List implements [Lister]. It yields each key with its value, or with an error if the value cannot
// be decoded.
func (m *Map[V]) List() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for _, u := range m.snapshot("") {
			var v any
			if e, _, err := m.entry(u); err != nil {
				v = err
			} else {
				v = e.Value
			}
			if !yield(string(u.Key), v) {
				return
			}
		}
	}
}

// List implements [Lister]. It yields each counter's name and int64 value.
func (m *Counter) List() iter.Seq2[string, any] { return anyOf(m.All()) }

// List implements [Lister]. It yields each set's name and its elements as a []T.
func (m *Set[T]) List() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for name := range m.Names() {
			if !yield(name, slices.Collect(m.All(name))) {
				return
			}
		}
	}
}

// List implements [Lister]. It yields each register's name and its values as a slice of [Sibling].
func (m *Register[V]) List() iter.Seq2[string, any] { return anyOf(m.All()) }

// List implements [Lister]. It yields each [Event] under the name "node/epoch:version".
func (m *Log[T]) List() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for e := range m.All() {
			if !yield(fmt.Sprintf("%v:%d", e.Replica, e.Version), e) {
				return
			}
		}
	}
}

// List implements [Lister]. It yields each node's name and value.
func (m *Presence[V]) List() iter.Seq2[string, any] { return anyOf(m.All()) }

// List implements [Lister]. It yields each list's name and its elements as a []T.
func (m *List[T]) List() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for name := range m.Names() {
			all := []T{}
			for _, elem := range m.All(name) {
				all = append(all, elem)
			}
			if !yield(name, all) {
				return
			}
		}
	}
}

// List implements [Lister]. It yields each text's name and its contents as a string.
func (m *Text) List() iter.Seq2[string, any] { return anyOf(m.All()) }

func anyOf[V any](all iter.Seq2[string, V]) iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for name, v := range all {
			if !yield(name, v) {
				return
			}
		}
	}
}
