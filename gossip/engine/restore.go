package engine

import (
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Restore loads one record of the state that an earlier incarnation stored: part of a snapshot, or
// later changes. Pass all records in order, right after [New], and then call [Engine.Restored]. The
// engine takes ownership of the updates.
//
// Restore returns [ErrOwner] if the state belongs to another node or cluster, and [record.ErrSum]
// if it does not match a stored checksum.
func (e *Engine) Restore(c *record.Changes) error {
	e.state.journal.on = false
	if o := c.Owner; o != nil && (o.Cluster != e.cfg.Cluster || o.Node != e.state.self.Node) {
		return fmt.Errorf("%w: it belongs to node %q in cluster %q, but this is node %q in cluster %q; "+
			"use the original names or another directory", ErrOwner, o.Node, o.Cluster, e.state.self.Node, e.cfg.Cluster)
	}
	if c.Life != nil {
		if c.Life.Accounts != e.state.journal.life.Accounts {
			e.state.accounting.exempt = nil
		}
		e.state.journal.life = *c.Life
		e.time.observe(c.Life.Clock)
	}
	for _, hash := range c.Reopened {
		e.state.exempt(hash)
	}
	e.roster.mergeSeats(c.Seats)
	e.roster.restoreMembers(c)
	for _, stored := range c.Spaces {
		s := e.state.getOrAddSpace(stored.Name)
		if s == nil {
			return fmt.Errorf("engine: cannot restore the stored state: it exceeds the limit of %d spaces", len(e.state.spaces))
		}
		s.modelType, s.hadModel = stored.Type, stored.Modelled
	}
	for _, d := range c.Went {
		if r := e.state.lookup(d.Replica); r != nil {
			if en, ok := r.log.Get(d.Version); ok {
				e.state.removeFromLog(e.state.spaces[en.Update.Space], r, en.Update)
			}
		}
	}
	for _, u := range c.Came {
		r, s := e.state.restoreReplica(u.Replica), e.state.getOrAddSpace(u.Space)
		if s == nil {
			return fmt.Errorf("engine: cannot restore the stored state: it exceeds the limit of %d spaces", len(e.state.spaces))
		}
		if _, ok := r.log.Get(u.Version); !ok {
			o := e.hasher.Hash(u)
			r.log.Insert(o, e.hasher)
			countUpdate(s, o, +1)
			e.state.relayed++
		}
		e.time.observe(u.Time)
		b := r.bounds()
		b.include(u.Version)
		e.state.restoreBounds(r, b)
	}
	for _, m := range c.Marks {
		e.state.restoreMark(m)
	}
	for _, t := range c.Retired {
		e.state.retired.Set(e.hasher, t)
		e.state.census.Touch(t.Node)
	}
	return e.state.verifySum(c.Check)
}

// verifySum compares the state restored so far with a stored checksum, which may be nil.
func (st *state) verifySum(c *record.Check) error {
	switch {
	case c == nil:
	case c.Sum == (Hash{}):
		st.journal.scan = c.Scan
	case c.Scan == st.journal.scan && c.Sum != st.sum():
		return record.ErrSum
	}
	return nil
}

// Sum returns the hash of all retained updates, for use in a [record.Check].
func (e *Engine) Sum() Hash { return e.state.sum() }

func (st *state) sum() Hash {
	var sum Hash
	for _, s := range st.spaceOrder {
		sum = sum.Plus(s.fullHash)
	}
	return sum
}

// restoreReplica returns a stored replica, and adds it if necessary. Unlike getOrAddReplica, it
// also adds a pruned one, which may still retain updates.
func (st *state) restoreReplica(id clock.Replica) *replica {
	if r := st.lookup(id); r != nil {
		return r
	}
	head := st.heads[id]
	delete(st.heads, id)
	return st.addReplica(id, head)
}

func (st *state) restoreBounds(r *replica, b bounds) {
	st.setBounds(r, b.version, b.horizon)
	r.head, r.floor, r.pruned = b.head, b.floor, b.pruned
	st.setAccounted(r, b.version-min(b.version, b.unaccounted))
}

func (st *state) restoreMark(m record.Mark) {
	r := st.lookup(m.Replica)
	switch {
	case m == record.Mark{Replica: m.Replica}:
		delete(st.heads, m.Replica)
		if r != nil && r.log.Len() == 0 && r.id != st.self {
			st.setBounds(r, 0, 0)
			st.release(r)
		}
	case r == nil && m == record.Mark{Replica: m.Replica, Head: m.Head}:
		st.heads[m.Replica] = m.Head
	default:
		st.restoreBounds(st.restoreReplica(m.Replica), bounds{m.Version, m.Horizon, m.Floor, m.Head, m.Unaccounted, m.Over})
	}
}

// Restored completes the loading that [Engine.Restore] began. The node becomes a new incarnation
// with a higher epoch than any stored one, so new writes cannot reuse the dot of an update that the
// store lost. For information that is not stored, such as which update superseded another, the
// engine assumes the worst case.
func (e *Engine) Restored(now time.Time) {
	life := e.state.journal.life
	if life.Epoch >= e.state.self.Epoch {
		first := e.state.lookup(e.state.self)
		next := e.nextEpoch(now, clock.Replica{Node: e.state.self.Node, Epoch: life.Epoch})
		if first.version == 0 && first.log.Len() == 0 {
			e.state.release(first)
		}
		e.state.self = next
		e.state.restoreReplica(next)
	}
	e.state.changes++
	for _, r := range e.state.order {
		r.advancedAt, r.supersededElsewhere, r.changedAt = e.state.changes, r.version, e.time.hlc.Last()
		e.state.collecting = e.state.collecting || r.floor > 0
		e.state.floorRaises += min(uint64(r.floor), 1)
		if r.pruned {
			e.state.pruned.add(r)
		}
	}
	e.roster.absent.since = now
	e.state.collected, e.roster.maxSafe = life.Collected, life.Safe
	e.state.collecting = e.state.collecting || life.Collected > 0 || life.Safe > 0 || e.state.retired.AnyPruned()
	if life.Unsure {
		e.state.suspectAllHoles()
	}
	if e.state.behind > 0 {
		e.state.dirtySince = now
	}
	e.state.journal.clear()
	e.state.journal.on = e.cfg.Persist
	e.state.restoreAccounted(life)
	e.state.dropUnauthorized()
	e.state.releasePruned() // after the journal is on, so that the store learns of it
	e.state.restoredAt, e.state.restoredUntil = e.state.changes, now.Add(e.cfg.Timeout)
	e.state.forgetOwnRetirement()
}

// restoreAccounted finishes restoring A. An earlier release did not store it. If such a node was
// dirty, it may have lacked any live update, so its A is empty.
func (st *state) restoreAccounted(life record.Life) {
	st.accounting.generation = max(life.Accounts, 1)
	if life.Accounts == 0 && !st.isClean() {
		for _, r := range st.order {
			st.journal.touch(r)
			st.setAccounted(r, 0)
		}
	}
	st.advanceAccounted()
}

// dropUnauthorized drops the restored updates that the current Config.Rights refuses.
func (st *state) dropUnauthorized() {
	if st.cfg.Rights == nil {
		return
	}
	for _, r := range st.order {
		var refused []*model.Update
		for en := range r.log.After(0) {
			if st.cfg.Rights.Refuses(en.Update) {
				refused = append(refused, en.Update)
			}
		}
		for _, u := range refused {
			st.stats.Unauthorized++
			st.removeFromLog(st.spaces[u.Space], r, u)
		}
	}
}

// forgetOwnRetirement forgets the retirement of an earlier incarnation of this node, if the process
// ended before it could reissue the writes beyond the final version. Peers send the retirement
// again, and the node then reissues those writes.
func (st *state) forgetOwnRetirement() {
	t := st.retired.Of(st.self.Node)
	if t == nil {
		return
	}
	if r := st.lookup(clock.Replica{Node: t.Node, Epoch: t.Gone}); r == nil || r.version <= t.Final {
		return
	}
	rest := *t
	rest.Gone, rest.Final = 0, 0
	st.retired.Set(st.hasher, rest)
	st.census.Touch(t.Node)
	st.journal.retire(t.Node)
}
