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
// engine takes ownership of the updates, unless they are lent.
//
// Restore returns [ErrOwner] if the state belongs to another node or cluster, and [record.ErrSum]
// if it does not match a stored checksum.
func (e *Engine) Restore(c *record.Changes) error {
	if err := e.state.restore(c); err != nil {
		return err
	}
	e.voters.mergeSeats(c.Seats)
	e.voters.restoreMembers(c)
	return nil
}

// restore loads the replicas, spaces, and retirements of a record. It turns the journal off.
func (st *state) restore(c *record.Changes) error {
	st.journal.on = false
	if o := c.Owner; o != nil && (o.Cluster != st.cfg.Cluster || o.Node != st.self.Node) {
		return fmt.Errorf("%w: it was written by node %q in cluster %q, but this is node %q in cluster %q; "+
			"use the original names or another directory", ErrOwner, o.Node, o.Cluster, st.self.Node, st.cfg.Cluster)
	}
	if c.Life != nil {
		if c.Life.Accounts != st.journal.life.Accounts {
			st.accounting.exempt = nil
		}
		st.journal.life = *c.Life
		st.time.observe(c.Life.Clock)
	}
	if c.Doubts != nil {
		st.setDoubts(*c.Doubts)
	}
	for _, hash := range c.Reopened {
		st.exempt(hash)
	}
	for _, stored := range c.Spaces {
		s := st.getOrAddSpace(stored.Name)
		if s == nil {
			return fmt.Errorf("engine: cannot restore the stored state: it exceeds the limit of %d spaces", len(st.spaces))
		}
		s.modelType, s.hadModel = stored.Type, stored.Modelled
	}
	for _, d := range c.Went {
		if r := st.lookup(d.Replica); r != nil {
			if en, ok := r.log.Get(d.Version); ok {
				st.removeFromLog(st.spaces[en.Update.Space], r, en.Update)
			}
		}
	}
	for _, u := range c.Came {
		r, s := st.restoreReplica(u.Replica), st.getOrAddSpace(u.Space)
		if s == nil {
			return fmt.Errorf("engine: cannot restore the stored state: it exceeds the limit of %d spaces", len(st.spaces))
		}
		if _, ok := r.log.Get(u.Version); !ok {
			o := st.hasher.Hash(u)
			s.prepareRestored(&o, st.cfg.Packing)
			r.log.Insert(o, st.hasher)
			s.count(o, +1)
			st.relayed++
		}
		st.time.observe(u.Time)
		b := r.bounds()
		b.include(u.Version)
		st.restoreBounds(r, b)
	}
	for _, m := range c.Marks {
		st.restoreMark(m)
	}
	for _, t := range c.Retired {
		st.retired.Set(st.hasher, t)
		st.census.Touch(t.Node)
	}
	return st.verifySum(c.Check)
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
	r.head = b.head
	r.floor = b.floor
	r.pruned = b.pruned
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
		e.state.resumeAs(e.nextEpoch(now, clock.Replica{Node: e.state.self.Node, Epoch: life.Epoch}))
	}
	e.time.finishRestore(now)
	e.voters.finishRestore(now, life.Safe)
	e.state.finishRestore(now)
}

// resumeAs replaces the replica that the engine was created with, whose epoch is too low.
func (st *state) resumeAs(next clock.Replica) {
	if first := st.lookup(st.self); first.version == 0 && first.log.Len() == 0 {
		st.release(first)
	}
	st.self = next
	st.restoreReplica(next)
}

// finishRestore derives what the records don't hold, and turns the journal on again.
func (st *state) finishRestore(now time.Time) {
	life := st.journal.life
	st.changes++
	for _, r := range st.order {
		r.advancedAt = st.changes
		r.supersededElsewhere = r.version
		r.changedAt = st.time.hlc.Last()
		st.collecting = st.collecting || r.floor > 0
		st.floorRaises += min(uint64(r.floor), 1)
		if r.pruned {
			st.pendingDrops.add(r)
		}
	}
	st.collected = life.Collected
	st.collecting = st.collecting || life.Collected > 0 || life.Safe > 0 || st.retired.AnyPruned()
	if life.Unsure {
		st.suspectAllHoles()
		st.need.missedDrops = st.accounting.exempt[uninformedMark]
	}
	if st.behind > 0 {
		st.markDirty(now)
	}
	st.journal.restart(st.cfg.Persist)
	st.restoreAccounted(life)
	st.dropUnauthorized()
	st.releasePruned() // after the journal is on, so that the store learns of it
	if len(st.pendingDrops) > 0 {
		st.requireResync()
	}
	st.restored, st.restoredAt = true, st.changes
	st.restoredEpoch = life.Epoch
	st.forgetOwnRetirement()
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
	st.retired.ForgetSums()
	st.census.Touch(t.Node)
	st.journal.retire(t.Node)
}
