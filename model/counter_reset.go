package model

import (
	"context"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// kindReset marks a Counter update as a reset. All other updates are adds.
const kindReset Kind = 1

type reset struct {
	update *Update
	seen   []tally
}

// Reset sets the named counter to 0 by subtracting every addition that this node has seen.
// Concurrent additions on other nodes still count. Reset writes nothing if nothing was added since
// the last reset. It blocks and fails as [Map.Set] does.
func (m *Counter) Reset(ctx context.Context, name string) error {
	return m.reset(ctx, name, func(c *counterState) bool { return len(c.adds) > 0 }, false)
}

// Delete is like [Counter.Reset], but also removes the counter from [Counter.All] and [Counter.Len]
// until it is added to again. A concurrent addition on another node keeps the counter in existence.
//
// Like Reset, Delete leaves one permanent update that records each replica's total. Without it, a
// replica's next addition would restore its entire total. If you create an unbounded number of
// counters, use [Counter.AddTTL] instead.
func (m *Counter) Delete(ctx context.Context, name string) error {
	return m.reset(ctx, name, (*counterState).exists, true)
}

// reset writes a reset, which may also delete the counter, if the counter satisfies needed.
func (m *Counter) reset(ctx context.Context, name string, needed func(*counterState) bool, deleted bool) error {
	if m.host == nil {
		return ErrDetached
	}
	return m.host.Write(ctx, true, func(tx *Tx) error {
		c := m.counters.Get(name)
		if c == nil || !needed(c) {
			return nil
		}
		seen := slices.Clone(c.resetTotals)
		for _, t := range c.adds {
			seen = mergeTally(seen, t)
		}
		tx.Put(Draft{Key: []byte(name), Kind: kindReset, Value: appendTallies(nil, setDeleted(seen, deleted))})
		return nil
	})
}

// A reset records deletion in the tally of the zero replica: the counter is deleted if plus, the
// number of deletes, exceeds minus, the number of those that a later reset has undone. Releases
// without Counter.Delete treat it as an ordinary replica that has added nothing.

func setDeleted(seen []tally, deleted bool) []tally {
	var t tally
	if i, ok := findTally(seen, t.replica); ok {
		t = seen[i]
	}
	switch {
	case !deleted:
		t.minus = t.plus
	case t.plus == t.minus:
		t.plus++
	}
	if t.plus == 0 {
		return seen
	}
	return mergeTally(seen, t)
}

func isDeleted(seen []tally) bool {
	i, ok := findTally(seen, clock.Replica{})
	return ok && seen[i].plus > seen[i].minus
}

func (m *Counter) applyReset(c *counterState, u *Update) Effect {
	defer m.updateLen(c, c.exists())
	r := reset{u, parseTallies(u)}
	for _, old := range c.resets {
		switch {
		case old.update.Dot == u.Dot:
			return Effect{}
		case supersedesReset(old, r):
			return Effect{Redundant: true}
		}
	}
	c.resets = slices.DeleteFunc(c.resets, func(old reset) bool {
		covered := supersedesReset(r, old)
		if covered {
			m.superseded = append(m.superseded, old.update)
		}
		return covered
	})
	c.adds = slices.DeleteFunc(c.adds, func(t tally) bool {
		covered := coversTally(r.seen, t)
		if covered {
			m.superseded = append(m.superseded, t.update)
		}
		return covered
	})
	if len(c.adds) == 0 {
		c.adds = nil // release the slice, which may be large
	}
	c.resets = append(c.resets, r)
	m.recompute(c)
	return Effect{Superseded: m.superseded}
}

// supersedesReset reports whether a has seen everything that b has. If they have seen the same, the
// later one wins.
func supersedesReset(a, b reset) bool {
	return coversAll(a.seen, b.seen) && (!coversAll(b.seen, a.seen) || compareUpdates(a.update, b.update) > 0)
}

// recompute rebuilds c's reset totals and sum after its resets have changed.
func (m *Counter) recompute(c *counterState) {
	c.resetTotals = nil
	if len(c.resets) == 1 {
		c.resetTotals = c.resets[0].seen
	} else {
		for _, r := range c.resets {
			for _, t := range r.seen {
				c.resetTotals = mergeTally(c.resetTotals, t)
			}
		}
	}
	c.sum, c.visibleAdds = int128{}, 0
	for _, t := range c.adds {
		m.accountUnexpired(c, t, +1)
	}
}
