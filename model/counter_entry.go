package model

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// counterEntry is a counter in the index. On a 64-bit system it fills one cache line, which is all that
// a read of a counter with a short name needs.
type counterEntry struct {
	name string // never changes; refers to buf if it fits
	// Many counters consist of a single update. To save memory, their state is nil, and is rebuilt from
	// that update when needed.
	state  *counterState
	only   *Update
	value  int64
	exists bool
	buf    [23]byte
}

// newCounterEntry returns an empty counter with a copy of name.
func newCounterEntry(name string) *counterEntry {
	e := new(counterEntry)
	e.name = unsafeString(append(e.buf[:0], name...))
	return e
}

// counterKey implements index.Keyer.
type counterKey struct{}

func (counterKey) Key(e *counterEntry) string { return e.name }

// counterValue is the part of a counter that readers see.
type counterValue struct {
	name   string
	value  int64
	exists bool
}

// read returns the value of e, which may be nil.
func (e *counterEntry) read() counterValue {
	if e == nil {
		return counterValue{}
	}
	return counterValue{e.name, e.value, e.exists}
}

// load returns the state of e, which may be nil. If e does not store its state, load builds it in
// scratch, and reuses the memory of scratch.adds.
func (e *counterEntry) load(scratch *counterState) *counterState {
	if e != nil && e.state != nil {
		return e.state
	}
	c := scratch
	*c = counterState{adds: c.adds[:0]}
	switch {
	case e == nil || e.only == nil:
	case e.only.Kind == kindReset:
		c.resetTotals = parseTallies(e.only)
		c.resets = []reset{{e.only, c.resetTotals}}
	default:
		c.adds = append(c.adds, parseTally(e.only))
		if e.exists {
			c.account(c.adds[0], +1)
		}
	}
	return c
}

// load returns the state of e, which may be nil. The result is valid until the next call, so the caller
// needs exclusive access to m. After changing the state, call store.
func (m *Counter) load(e *counterEntry) *counterState { return e.load(&m.scratch) }

// store makes c the state of e, which is at pos in the index. It removes an empty counter.
func (m *Counter) store(pos uint32, e *counterEntry, c *counterState) {
	// Open snapshots need the old value, so record it before e changes.
	if m.undo.isActive() {
		m.undo.record(e.name, e.read())
	}
	e.value = c.sum.clamp()
	e.exists = c.exists()
	m.counters.SetHidden(pos, !e.exists)
	e.state, e.only = nil, nil
	switch {
	case len(c.adds) == 1 && len(c.resets) == 0:
		e.only = c.adds[0].update
	case len(c.adds) == 0 && len(c.resets) == 1:
		e.only = c.resets[0].update
	case len(c.adds) == 0 && len(c.resets) == 0:
		m.counters.Delete(e.name)
	case c == &m.scratch:
		// The next load reuses the scratch state and its adds, so e needs its own copy of both.
		kept := *c
		kept.adds = slices.Concat(c.adds)
		e.state = &kept
	default:
		e.state = c
	}
	clear(m.scratch.adds) // release the updates
	m.scratch.resets = nil
}

// newSnapshot returns a snapshot of the counters that exist. It is not open yet.
func (m *Counter) newSnapshot() *snapshot[counterEntry, counterKey, counterValue] {
	return &snapshot[counterEntry, counterKey, counterValue]{
		host: m.host, index: &m.counters, undo: &m.undo,
		stateOf: (*counterEntry).read,
		keyOf:   func(c counterValue) string { return c.name },
		exists:  func(c counterValue, _ clock.Timestamp) bool { return c.exists },
	}
}
