package model

import (
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// setSizes holds the number of elements in each nonempty set of a Set.
type setSizes struct {
	index index.Index[setSize, setSizeKey]
	undo  undoLog[setSize] // records only that sets appear and disappear
}

type setSize struct {
	name string // never changes
	size int
}

// setSizeKey implements index.Keyer.
type setSizeKey struct{}

func (setSizeKey) Key(s *setSize) string { return s.name }

// get returns the size of the named set.
func (z *setSizes) get(name string) int {
	if s := z.index.Get(name); s != nil {
		return s.size
	}
	return 0
}

// add adds growth to the size of the named set.
func (z *setSizes) add(name string, growth int) {
	switch s := z.index.Get(name); {
	case s == nil:
		z.willChange(name, setSize{})
		z.index.Add(&setSize{strings.Clone(name), growth})
	case s.size+growth == 0:
		z.willChange(name, *s)
		z.index.Delete(name)
	default:
		s.size += growth
	}
}

func (z *setSizes) willChange(name string, before setSize) {
	if z.undo.isActive() {
		z.undo.record(name, before)
	}
}

// newSnapshot returns a snapshot of the names of the nonempty sets that is not open yet. The sizes in it
// are not from one moment.
func (z *setSizes) newSnapshot(h Host) *snapshot[setSize, setSizeKey, setSize] {
	return &snapshot[setSize, setSizeKey, setSize]{
		host: h, index: &z.index, undo: &z.undo,
		stateOf: func(s *setSize) setSize { return *s },
		keyOf:   func(s setSize) string { return s.name },
		exists:  func(s setSize, _ clock.Timestamp) bool { return s.size != 0 },
	}
}
