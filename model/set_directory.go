package model

import (
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// setDirectory holds the nonempty sets of a Set, by name.
type setDirectory struct {
	index index.Index[setEntry, setKey]
	undo  undoLog[listedSet]
}

// maxSmallSet is the largest number of keys for which a setEntry lists their hashes. Reading a larger
// set requires the sorted order of the keys of all sets. That order is slow to build, and only one
// reader can use it at a time.
const maxSmallSet = 256

// setEntry describes one set.
type setEntry struct {
	name    string       // never changes
	size    int          // number of elements
	keys    index.Subset // its visible keys in siblingTables.newest; empty if isLarge is set
	isLarge bool         // it has had more than maxSmallSet keys
}

// setKey implements index.Keyer.
type setKey struct{}

func (setKey) Key(e *setEntry) string { return e.name }

// size returns the number of elements in the named set.
func (d *setDirectory) size(name string) int {
	if e := d.index.Get(name); e != nil {
		return e.size
	}
	return 0
}

// keys returns the keys of the named set, or false if the set is not small. The result is valid
// until the next change.
func (d *setDirectory) keys(name string) (_ *index.Subset, isSmall bool) {
	if e := d.index.Get(name); e != nil {
		return &e.keys, !e.isLarge
	}
	return new(index.Subset), true
}

// addKey records that a key of the named set has become visible. The argument isNew reports whether its
// element has no other key.
func (d *setDirectory) addKey(name string, hash uint32, isNew bool) {
	e := d.index.Get(name)
	switch {
	case e == nil:
		e = &setEntry{name: strings.Clone(name)}
		e.keys.Add(hash)
		d.willChange(e.name, false)
		d.index.Add(e)
	case e.keys.Len() == maxSmallSet:
		e.keys.Clear()
		e.isLarge = true
	case !e.isLarge:
		e.keys.Add(hash)
	}
	if isNew {
		e.size++
	}
}

// removeKey records that a key of the named set is no longer visible. The argument wasLast reports whether
// its element has no other key.
func (d *setDirectory) removeKey(name string, hash uint32, wasLast bool) {
	e := d.index.Get(name)
	if e == nil {
		return // only after corruption
	}
	e.keys.Remove(hash)
	if wasLast {
		e.size--
	}
	if e.size == 0 {
		d.willChange(e.name, true)
		d.index.Delete(name)
	}
}

func (d *setDirectory) willChange(name string, exists bool) {
	if d.undo.isActive() {
		d.undo.record(name, listedSet{name, exists})
	}
}

// listedSet is the state of a set in a snapshot of the directory.
type listedSet struct {
	name   string
	exists bool
}

// newSnapshot returns an unopened snapshot of the names of the sets.
func (d *setDirectory) newSnapshot(h Host) *snapshot[setEntry, setKey, listedSet] {
	return &snapshot[setEntry, setKey, listedSet]{
		host: h, index: &d.index, undo: &d.undo,
		stateOf: func(e *setEntry) listedSet { return listedSet{e.name, true} },
		keyOf:   func(s listedSet) string { return s.name },
		exists:  func(s listedSet, _ clock.Timestamp) bool { return s.exists },
	}
}
