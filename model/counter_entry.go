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
	hasTTL bool // value may include an add with a TTL
	buf    [22]byte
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
	// expiring is a copy of the counter, if it has a TTL and this value is from the undo log. Each
	// snapshot then computes the value for its own time.
	expiring *counterEntry
}

// at returns v without the adds that have expired at the given time.
func (v counterValue) at(now clock.Timestamp) counterValue {
	if v.expiring == nil {
		return v
	}
	return v.expiring.readAt(now)
}

// read returns the current value of the named counter. The caller must hold the lock.
func (m *Counter) read(name string) counterValue {
	e := m.counters.Get(name)
	if e == nil || !e.hasTTL {
		return e.read()
	}
	return m.readAt(e, m.expiry.now())
}

// fleeting implements stateWatcher.fleeting.
func (m *Counter) fleeting(u *Update) (value int64, ok bool) {
	if !m.expiry.isOverdue(u) {
		return 0, false
	}
	c := m.counters.Get(keyOf(u)).read()
	return c.value, c.exists
}

// lapsed implements stateWatcher.lapsed. An add that follows an expired one starts another tally,
// so a counter with a single update has had no lapse.
func (m *Counter) lapsed(change Change) (value int64, exists, ok bool) {
	e := m.counters.Get(keyOf(change.New))
	if !m.expiry.isUsed || e == nil || e.state == nil || change.New.Kind == kindReset {
		return 0, false, false
	}

	c, now := m.withoutOverdue(*e.state)
	i, isFound := findTally(c.adds, parseTally(change.New).replica)
	isCounted := isFound && c.adds[i].update.Dot == change.New.Dot && isVisible(change.New, now)
	hasExpired := c.visibleAdds < len(c.adds)
	if !isCounted || !hasExpired {
		return 0, false, false
	}

	c.account(c.adds[i], -1)
	if change.Old != nil && isVisible(change.Old, now) {
		c.account(parseTally(change.Old), +1)
	}
	return c.sum.clamp(), c.exists(), true
}

// readAt is like e.readAt, but takes constant time unless an update is overdue.
func (m *Counter) readAt(e *counterEntry, now clock.Timestamp) counterValue {
	if !e.hasTTL || now == m.expiry.through {
		return e.read()
	}
	return e.readAt(now)
}

// readAt returns the value of e without the adds that have expired at the given time.
func (e *counterEntry) readAt(now clock.Timestamp) counterValue {
	switch {
	case e.state != nil:
		c := *e.state
		c.recount(now)
		return counterValue{name: e.name, value: c.sum.clamp(), exists: c.exists()}
	case e.only.Expired(now):
		return counterValue{name: e.name}
	}
	return e.read()
}

// read returns the value of e, which may be nil. It includes overdue adds.
func (e *counterEntry) read() counterValue {
	if e == nil {
		return counterValue{}
	}
	return counterValue{name: e.name, value: e.value, exists: e.exists}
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

// loadCurrent returns the state of the named counter for a write to read, and the time through
// which its adds have expired. The state is valid until the next load, so the caller needs
// exclusive access.
func (m *Counter) loadCurrent(name string) (c counterState, now clock.Timestamp) {
	return m.withoutOverdue(*m.counters.Get(name).load(&m.scratch))
}

// withoutOverdue returns c with a sum that omits the overdue adds, and the time through which its
// adds have expired.
func (m *Counter) withoutOverdue(c counterState) (_ counterState, now clock.Timestamp) {
	now = m.expiry.through
	if c.hasTTL {
		now = m.expiry.now()
	}
	if now != m.expiry.through {
		c.recount(now)
	}
	return c, now
}

// loadToChange returns the state of e, which is valid until the next load. After changing it, call
// store.
func (m *Counter) loadToChange(e *counterEntry) *counterState {
	if m.undo.isActive() {
		m.undo.record(e.name, e.freeze())
	}
	return e.load(&m.scratch)
}

// freeze returns the value of e for the undo log.
func (e *counterEntry) freeze() counterValue {
	v := e.read()
	if !e.hasTTL {
		return v
	}

	v.expiring = new(*e)
	if c := e.state; c != nil {
		v.expiring.state = &counterState{
			adds: slices.Clone(c.adds), resets: slices.Clone(c.resets), resetTotals: c.resetTotals,
		}
	}
	return v
}

// store makes c the state of e, which is at pos in the index. It removes an empty counter.
func (m *Counter) store(pos uint32, e *counterEntry, c *counterState) {
	e.value = c.sum.clamp()
	e.exists = c.exists()
	e.hasTTL = c.hasTTL && c.visibleAdds > 0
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
	s := &snapshot[counterEntry, counterKey, counterValue]{
		host: m.host, index: &m.counters, undo: &m.undo, expiry: &m.expiry,
		keyOf:  func(c counterValue) string { return c.name },
		exists: func(c counterValue, now clock.Timestamp) bool { return c.at(now).exists },
	}
	s.stateOf = func(e *counterEntry) counterValue { return m.readAt(e, s.expiredThrough) }
	return s
}
