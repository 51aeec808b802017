package model

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

var _ Expirer = (*Counter)(nil)

// AddTTL is like [Counter.Add], but the amount expires. Use it for short-lived counters, such as
// one per minute for a rate limit. It returns an error if ttl is not positive.
//
// Everything that this node has added to the counter with AddTTL expires together, ttl after its
// most recent call. It expires on all nodes at the same time, to the extent that their clocks
// agree. Amounts added with Add are unaffected. A counter disappears if nothing else remains in it.
//
// Each node's amount takes one update, which is garbage-collected some time after it expires.
// [Counter.Reset] keeps a permanent record of each amount, so let these counters expire instead of
// resetting them.
func (m *Counter) AddTTL(ctx context.Context, name string, n int64, ttl time.Duration) error {
	if ttl <= 0 {
		return fmt.Errorf("model: invalid TTL %v: must be positive", ttl)
	}
	if m.host == nil {
		return ErrDetached
	}
	versions, ok := m.host.(VersionHost)
	if !ok {
		return errNoVersion
	}
	return m.host.Write(ctx, true, func(tx *Tx) error {
		return m.put(tx, name, n, ttl, func(c *counterState) tally {
			self := m.self.Self()
			if own, ok := c.unexpiredTally(self, m.expiredThrough); ok {
				return own
			}
			return tally{replica: expiringReplica(self, versions.Next())}
		})
	})
}

// Each time a replica starts an expiring tally from zero, it uses a fresh epoch. Otherwise nodes
// would consider the new tally older than the expired one. That epoch is the replica's own, a time
// in milliseconds that fits in epochBits bits, with the version of the tally's first update in the
// bits above.
const epochBits = 42

func expiringReplica(self clock.Replica, version clock.Version) clock.Replica {
	return clock.Replica{Node: self.Node, Epoch: self.Epoch + uint64(version)<<epochBits}
}

// unexpiredTally returns self's expiring tally, if it has one that has not expired yet.
func (c *counterState) unexpiredTally(self clock.Replica, past clock.Timestamp) (tally, bool) {
	if c == nil {
		return tally{}, false
	}
	for i, _ := findTally(c.adds, self); i < len(c.adds) && c.adds[i].replica.Node == self.Node; i++ {
		t := c.adds[i]
		if t.replica.Epoch != self.Epoch && (t.replica.Epoch-self.Epoch)%(1<<epochBits) == 0 && t.update.Expires != 0 && !t.update.expired(past) {
			return t, true
		}
	}
	return tally{}, false
}

// Expire implements [Expirer].
func (m *Counter) Expire(u *Update) {
	if c := m.counters.Get(keyOf(u)); c != nil && u.Kind != kindReset {
		if i, ok := findTally(c.adds, parseTally(u).replica); ok && c.adds[i].update.Dot == u.Dot {
			defer m.updateLen(c, c.exists())
			c.account(c.adds[i], -1)
		}
	}
	m.expiredThrough = u.Expires
}

// replaceAdd updates c's sum when t replaces old, which is zero if there was no previous tally.
func (m *Counter) replaceAdd(c *counterState, old, t tally) {
	defer m.updateLen(c, c.exists())
	if old.update != nil {
		m.accountUnexpired(c, old, -1)
	}
	m.accountUnexpired(c, t, +1)
}

// accountUnexpired calls c.account unless t has expired.
func (m *Counter) accountUnexpired(c *counterState, t tally, sign int) {
	if !t.update.expired(m.expiredThrough) {
		c.account(t, sign)
	}
}

// account adds t to the counter if sign is +1, and removes it if sign is -1.
func (c *counterState) account(t tally, sign int) {
	c.visibleAdds += sign
	if sign > 0 {
		c.sum.add(t)
		c.sum.sub(c.resetTally(t))
	} else {
		c.sum.sub(t)
		c.sum.add(c.resetTally(t))
	}
}

// exists reports whether the counter has an unexpired add, or was reset and not deleted.
func (c *counterState) exists() bool {
	return c.visibleAdds > 0 || !isDeleted(c.resetTotals) &&
		slices.ContainsFunc(c.resets, func(r reset) bool { return r.update.Expires == 0 })
}

// updateLen updates the number of counters after a change to c.
func (m *Counter) updateLen(c *counterState, was bool) {
	switch is := c.exists(); {
	case is && !was:
		m.live++
	case was && !is:
		m.live--
	}
}
