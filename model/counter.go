package model

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

var (
	_ Handle   = (*Counter)(nil)
	_ Typed    = (*Counter)(nil)
	_ Verifier = (*Counter)(nil)
)

// ErrOverflow indicates that an addition would overflow a [Counter].
var ErrOverflow = errors.New("model: counter overflow")

// Counter is a replicated collection of named int64 counters. Concurrent additions all count, and a
// reset subtracts only the additions that the resetting node had seen. Any string is a valid name,
// and an unused counter is 0.
//
//	var hits model.Counter
//	err := node.Attach("hits", &hits)
//
// The zero value is ready to attach. Once attached, a Counter is safe for concurrent use.
//
// Each replica retains one update per counter, which holds that replica's running total. A node
// becomes a new replica when it restarts, so a counter costs one update for every incarnation that
// has added to it. A reset replaces those updates with a single permanent one that records their
// totals.
//
// Additions on different nodes can together overflow an int64 even though each succeeds. The
// counter then reads as math.MaxInt64 or math.MinInt64. The exact sum is preserved, and is visible
// again once it is back in range.
type Counter struct {
	host           Host
	self           SelfHost
	counters       index.Table[*counterState]
	live           int             // number of counters that exist
	expiredThrough clock.Timestamp // additions that expire at or before this time do not count
	superseded     []*Update       // backs the last Effect's Superseded
}

// counterState is the state of one counter.
type counterState struct {
	adds        []tally // sorted by replica; excludes those that resetTotals covers
	resets      []reset // concurrent resets; there is rarely more than one
	resetTotals []tally // union of the totals that the resets had seen
	sum         int128  // the value: unexpired adds, minus the parts that were reset
	visibleAdds int     // number of adds that have not expired
}

// Add adds n, which may be negative, to the named counter. Adding 0 writes nothing.
//
// Add returns an error wrapping [ErrOverflow] if the counter's local value, or this replica's
// running total of increments or decrements, would overflow. Otherwise it blocks and fails as
// [Map.Set] does.
func (m *Counter) Add(ctx context.Context, name string, n int64) error {
	return m.add(ctx, true, name, n)
}

// TryAdd is like [Counter.Add], but returns gossip.ErrThrottled instead of waiting when writes are
// throttled.
func (m *Counter) TryAdd(ctx context.Context, name string, n int64) error {
	return m.add(ctx, false, name, n)
}

func (m *Counter) add(ctx context.Context, wait bool, name string, n int64) error {
	if m.host == nil {
		return ErrDetached
	}
	return m.host.Write(ctx, wait, func(tx *Tx) error {
		return m.put(tx, name, n, 0, func(c *counterState) tally {
			own := tally{replica: m.self.Self()}
			if c != nil {
				own = c.latestTally(own)
			}
			return own
		})
	})
}

// put writes the tally that own returns, increased by n. The argument of own is nil if the counter
// does not exist.
func (m *Counter) put(tx *Tx, name string, n int64, ttl time.Duration, own func(c *counterState) tally) error {
	if n == 0 {
		return nil
	}
	var sum int128
	c := m.counters.Get(name)
	if c != nil {
		sum = c.sum
	}
	if n > 0 {
		sum.addSub(uint64(n), 0)
	} else {
		sum.addSub(0, -uint64(n))
	}
	awayFromZero := n > 0 == (sum.high >= 0)
	t := own(c)
	if !sum.fitsInt64() && awayFromZero || !t.add(n) {
		return fmt.Errorf("%w: add %d to %q", ErrOverflow, n, name)
	}
	tx.Put(Draft{Key: []byte(name), Value: t.append(nil), TTL: ttl})
	return nil
}

// Value returns the value of the named counter, clamped to the range of int64.
func (m *Counter) Value(name string) int64 {
	if m.host == nil {
		return 0
	}
	defer m.host.RUnlock(m.host.RLock())
	return m.valueLocked(name)
}

// Len returns the number of counters. It includes counters that were reset, but not those that were
// deleted or have expired.
func (m *Counter) Len() int {
	if m.host == nil {
		return 0
	}
	defer m.host.RUnlock(m.host.RLock())
	return m.live
}

// All returns an iterator over the counters, sorted by name. It reads a snapshot taken when
// iteration starts, so the loop body may write to m.
func (m *Counter) All() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for _, c := range m.snapshot() {
			if !yield(c.name, c.value) {
				return
			}
		}
	}
}

type namedValue struct {
	name  string
	value int64
}

func (m *Counter) snapshot() []namedValue {
	if m.host == nil {
		return nil
	}
	reader := m.host.RLock()
	all := make([]namedValue, 0, m.live)
	for name, c := range m.counters.All() { // order: sorted below
		if c.exists() {
			all = append(all, namedValue{name, c.sum.clamp()})
		}
	}
	m.host.RUnlock(reader)
	slices.SortFunc(all, func(a, b namedValue) int { return strings.Compare(a.name, b.name) })
	return all
}

// valueLocked is like Value, but the caller holds the lock.
func (m *Counter) valueLocked(name string) int64 {
	if c := m.counters.Get(name); c != nil {
		return c.sum.clamp()
	}
	return 0
}

// Type implements [Typed].
func (m *Counter) Type() string { return "counter" }

// Apply implements [Model].
func (m *Counter) Apply(u *Update) Effect {
	c := m.counters.Get(keyOf(u))
	if c == nil {
		c = new(counterState)
		m.counters.Set(string(u.Key), c) // copy the key, which outlives u
	}
	clear(m.superseded)
	m.superseded = m.superseded[:0]
	if u.Kind == kindReset {
		return m.applyReset(c, u)
	}
	t := parseTally(u)
	i, ok := findTally(c.adds, t.replica)
	switch {
	case len(c.resetTotals) > 0 && coversTally(c.resetTotals, t):
		return Effect{Redundant: true}
	case !ok:
		c.adds = slices.Insert(c.adds, i, t)
		m.replaceAdd(c, tally{}, t)
		return Effect{}
	}
	old := c.adds[i]
	switch d := compareAdds(t, old); {
	case d < 0:
		return Effect{Redundant: true}
	case d == 0:
		return Effect{}
	}
	c.adds[i] = t
	if old.update.Expires == 0 && u.Expires == 0 { // fast path: only the sum changes
		c.sum.add(t)
		c.sum.sub(old)
	} else {
		m.replaceAdd(c, old, t)
	}
	m.superseded = append(m.superseded, old.update)
	return Effect{Superseded: m.superseded}
}

// Discard implements [Model].
func (m *Counter) Discard(u *Update) {
	c := m.counters.Get(keyOf(u))
	if c == nil {
		return
	}
	defer m.updateLen(c, c.exists())
	if u.Kind == kindReset {
		c.resets = slices.DeleteFunc(c.resets, func(r reset) bool { return r.update.Dot == u.Dot })
		m.recompute(c)
	} else if i, ok := findTally(c.adds, parseTally(u).replica); ok && c.adds[i].update.Dot == u.Dot {
		m.accountUnexpired(c, c.adds[i], -1)
		c.adds = slices.Delete(c.adds, i, i+1)
	}
	if len(c.adds) == 0 && len(c.resets) == 0 {
		m.counters.Delete(keyOf(u))
	}
}

// Verify implements [Verifier].
func (m *Counter) Verify(u *Update) bool {
	c := m.counters.Get(keyOf(u))
	if c == nil {
		return false
	}
	if u.Kind == kindReset {
		i := slices.IndexFunc(c.resets, func(r reset) bool { return r.update.Dot == u.Dot })
		return i >= 0 && sameUpdate(c.resets[i].update, u) && slices.Equal(c.resets[i].seen, parseTallies(u))
	}
	t := parseTally(u)
	i, ok := findTally(c.adds, t.replica)
	return ok && sameUpdate(c.adds[i].update, u) && c.adds[i].compare(t) == 0
}

// Supersedes implements [Model]. A replica's later total supersedes its earlier one. A reset
// supersedes the totals that it had seen, and resets that had seen no more than it.
func (m *Counter) Supersedes(a, b *Update) bool {
	if !bytes.Equal(a.Key, b.Key) {
		return false
	}
	switch {
	case a.Kind != kindReset && b.Kind != kindReset:
		s, t := parseTally(a), parseTally(b)
		return s.replica == t.replica && compareAdds(s, t) > 0
	case a.Kind != kindReset:
		return false
	case b.Kind != kindReset:
		return coversTally(parseTallies(a), parseTally(b))
	}
	return supersedesReset(reset{a, parseTallies(a)}, reset{b, parseTallies(b)})
}

// compareAdds orders the adds of one replica. Equal totals mean that a later incarnation of the
// node reissued the update.
func compareAdds(s, t tally) int {
	if d := s.compare(t); d != 0 {
		return d
	}
	return compareUpdates(s.update, t.update)
}

// Bind implements [Handle].
func (m *Counter) Bind(h Host) error {
	if m.host != nil {
		return errBound
	}
	self, ok := h.(SelfHost)
	if !ok {
		return errNoSelf
	}
	m.host, m.self = h, self
	return nil
}

// latestTally returns the largest known tally of t's replica, even if it has been reset.
func (c *counterState) latestTally(t tally) tally {
	for _, known := range [][]tally{c.resetTotals, c.adds} {
		if i, ok := findTally(known, t.replica); ok && known[i].compare(t) > 0 {
			t = known[i]
		}
	}
	t.update = nil
	return t
}

// resetTally returns the part of t that resets have canceled.
func (c *counterState) resetTally(t tally) tally {
	if i, ok := findTally(c.resetTotals, t.replica); ok {
		return c.resetTotals[i]
	}
	return tally{}
}

// names returns the sorted names of the counters that start with prefix.
func (m *Counter) names(prefix string) []string {
	var names []string
	for name, c := range m.counters.All() { // order: sorted below
		if c.exists() && strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
