package index

import (
	"iter"
	"reflect"
)

// Table is a map with string keys that releases memory, whereas a Go map keeps its peak size. Once
// three quarters of the entries are gone, the rest migrate to a new map, a few with each change.
// Like a map, it allows concurrent reads only while it is not modified. The zero value is empty.
type Table[V any] struct {
	entries map[string]V
	peak    int // largest size that entries has had

	// old holds the entries that have yet to migrate, and is nil if no migration is in progress. No
	// key is in both maps.
	old  map[string]V
	next *reflect.MapIter // iterates over old, and stays valid across deletes
}

const (
	// minShrinkSize is the peak size up to which a table never shrinks.
	minShrinkSize = 64
	// migrateStep is the number of entries that migrate per change. It ensures that a migration
	// ends before the next one is due.
	migrateStep = 4
)

// Len returns the number of entries.
func (t *Table[V]) Len() int { return len(t.entries) + len(t.old) }

// Get returns the value of key, or the zero value if there is none.
func (t *Table[V]) Get(key string) V {
	v, _ := t.Lookup(key)
	return v
}

// Lookup returns the value of key and reports whether it exists.
func (t *Table[V]) Lookup(key string) (V, bool) {
	v, ok := t.entries[key]
	if !ok && t.old != nil {
		v, ok = t.old[key]
	}
	return v, ok
}

// Set sets the value of key. If the key exists, the table may keep the old key's memory.
func (t *Table[V]) Set(key string, v V) {
	if t.entries == nil {
		t.entries = make(map[string]V)
	}
	t.entries[key] = v
	t.peak = max(t.peak, len(t.entries))
	if t.old != nil {
		delete(t.old, key)
		t.migrate()
	}
}

// Delete removes key, if it exists.
func (t *Table[V]) Delete(key string) {
	delete(t.entries, key)
	switch {
	case t.old != nil:
		delete(t.old, key)
		t.migrate()
	case t.peak > minShrinkSize && len(t.entries) < t.peak/4:
		t.old = t.entries
		t.entries = make(map[string]V)
		t.peak = 0
		t.next = reflect.ValueOf(t.old).MapRange() // order: all entries migrate
	}
}

// migrate moves a few entries from the old map to the new one.
func (t *Table[V]) migrate() {
	for range migrateStep {
		if len(t.old) == 0 {
			t.old, t.next = nil, nil
			return
		}
		t.next.Next() // cannot fail, because every remaining entry is visited once
		key := t.next.Key().String()
		t.entries[key] = t.old[key]
		delete(t.old, key)
	}
	t.peak = max(t.peak, len(t.entries))
}

// All iterates over the entries in no particular order. The table must not change meanwhile.
func (t *Table[V]) All() iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, m := range [...]map[string]V{t.entries, t.old} {
			for key, v := range m { // order: callers sort the entries
				if !yield(key, v) {
					return
				}
			}
		}
	}
}
