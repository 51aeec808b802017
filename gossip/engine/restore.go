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
	e.journal.on = false
	if o := c.Owner; o != nil && (o.Cluster != e.cfg.Cluster || o.Node != e.self.Node) {
		return fmt.Errorf("%w: it belongs to node %q in cluster %q, but this is node %q in cluster %q; use the original names or another directory", ErrOwner, o.Node, o.Cluster, e.self.Node, e.cfg.Cluster)
	}
	if c.Life != nil {
		if c.Life.Accounts != e.journal.life.Accounts {
			e.accounts.reopened = nil
		}
		e.journal.life = *c.Life
		e.observe(c.Life.Clock)
	}
	for _, hash := range c.Reopened {
		e.reopen(hash)
	}
	e.takeSeats(c.Seats)
	e.restoreMembers(c)
	for _, was := range c.Spaces {
		s := e.space(was.Name)
		if s == nil {
			return fmt.Errorf("engine: cannot restore the stored state: it exceeds the limit of %d spaces", len(e.spaces))
		}
		s.modelType, s.modelled = was.Type, was.Modelled
	}
	for _, d := range c.Went {
		if r := e.lookup(d.Replica); r != nil {
			if en, ok := r.log.Get(d.Version); ok {
				e.forget(e.spaces[en.Update.Space], r, en.Update)
			}
		}
	}
	for _, u := range c.Came {
		r, s := e.restored(u.Replica), e.space(u.Space)
		if s == nil {
			return fmt.Errorf("engine: cannot restore the stored state: it exceeds the limit of %d spaces", len(e.spaces))
		}
		if _, ok := r.log.Get(u.Version); !ok {
			o := e.hasher.Own(u)
			r.log.Insert(o, e.hasher)
			account(s, o, +1)
			e.relayed++
		}
		e.observe(u.Time)
		b := r.bounds()
		b.reach(u.Version)
		e.bound(r, b)
	}
	for _, m := range c.Marks {
		e.restoreMark(m)
	}
	for _, t := range c.Retired {
		e.retired.Set(e.hasher, t)
		e.census.Touch(t.Node)
	}
	return e.verify(c.Check)
}

// verify compares what was restored so far with what it must come to; nil: nothing is said of that.
func (e *Engine) verify(c *record.Check) error {
	switch {
	case c == nil:
	case c.Sum == (Hash{}):
		e.journal.scan = c.Scan
	case c.Scan == e.journal.scan && c.Sum != e.Sum():
		return record.ErrSum
	}
	return nil
}

// Sum returns the hash of all retained updates, for use in a [record.Check].
func (e *Engine) Sum() Hash {
	var sum Hash
	for _, s := range e.spaceOrder {
		sum = sum.Plus(s.all)
	}
	return sum
}

// restored returns the state of a replica that a store knows, and makes it if need be. What has
// vanished may still retain something.
func (e *repairing) restored(id clock.Replica) *replica {
	if r := e.lookup(id); r != nil {
		return r
	}
	head := e.heads[id]
	delete(e.heads, id)
	return e.addReplica(id, head)
}

// bound sets bounds of r.
func (e *repairing) bound(r *replica, b bounds) {
	e.place(r, b.version, b.horizon)
	r.head, r.floor, r.vanished = b.head, b.floor, b.over
	e.setAccounted(r, b.version-min(b.version, b.unaccounted))
}

func (e *repairing) restoreMark(m record.Mark) {
	r := e.lookup(m.Replica)
	switch {
	case m == record.Mark{Replica: m.Replica}:
		delete(e.heads, m.Replica)
		if r != nil && r.log.Len() == 0 && r.id != e.self {
			e.place(r, 0, 0)
			e.release(r)
		}
	case r == nil && m == record.Mark{Replica: m.Replica, Head: m.Head}:
		e.heads[m.Replica] = m.Head
	default:
		e.bound(e.restored(m.Replica), bounds{m.Version, m.Horizon, m.Floor, m.Head, m.Unaccounted, m.Over})
	}
}

// Restored completes the loading that [Engine.Restore] began. The node becomes a new incarnation
// with a higher epoch than any stored one, so new writes cannot reuse the dot of an update that the
// store lost. For information that is not stored, such as which update superseded another, the
// engine assumes the worst case.
func (e *Engine) Restored(now time.Time) {
	life := e.journal.life
	if life.Epoch >= e.self.Epoch {
		first := e.lookup(e.self)
		next := e.nextEpoch(now, clock.Replica{Node: e.self.Node, Epoch: life.Epoch})
		if first.version == 0 && first.log.Len() == 0 {
			e.release(first)
		}
		e.self = next
		e.restored(next)
	}
	e.changes++
	for _, r := range e.order {
		r.grown, r.supersededElsewhere, r.changed = e.changes, r.version, e.hlc.Last()
		e.collecting = e.collecting || r.floor > 0
		e.lifts += min(uint64(r.floor), 1)
		if r.vanished {
			e.remains.add(r)
		}
	}
	e.absent.since = now
	e.collected, e.safe = life.Collected, life.Safe
	e.collecting = e.collecting || life.Collected > 0 || life.Safe > 0 || e.retired.HasVanished()
	if life.Unsure {
		e.doubtHoles()
	}
	if e.behind > 0 {
		e.dirtySince = now
	}
	e.journal.clear()
	e.journal.on = e.cfg.Persist
	e.restoreAccounts(life)
	e.refuseRestored()
	e.sweep() // which the store is to know
	e.restoredAt, e.restoredUntil = e.changes, now.Add(e.cfg.Timeout)
	e.doubtEnd()
}

// restoreAccounts ends the restoring of A. An earlier release did not store it. If such a node was not
// clean, it may have lacked any live update, so its A is empty.
func (e *repairing) restoreAccounts(life record.Life) {
	e.accounts.generation = max(life.Accounts, 1)
	if life.Accounts == 0 && !e.Clean() {
		for _, r := range e.order {
			e.journal.touch(r)
			e.setAccounted(r, 0)
		}
	}
	e.closeAccounts()
}

// refuseRestored forgets updates whose authors had no right to write them, by the rules that hold in this life.
func (e *repairing) refuseRestored() {
	if e.cfg.Rights == nil {
		return
	}
	for _, r := range e.order {
		var refused []*model.Update
		for en := range r.log.After(0) {
			if e.cfg.Rights.Refuses(en.Update) {
				refused = append(refused, en.Update)
			}
		}
		for _, u := range refused {
			e.stats.Unauthorized++
			e.forget(e.spaces[u.Space], r, u)
		}
	}
}

// doubtEnd forgets that an earlier life of this node is over, if the process ended before it could
// begin the next one. Others say it again, and then the node issues again what they do not count.
func (e *repairing) doubtEnd() {
	t := e.retired.Of(e.self.Node)
	if t == nil {
		return
	}
	if r := e.lookup(clock.Replica{Node: t.Node, Epoch: t.Gone}); r == nil || r.version <= t.Final {
		return
	}
	doubted := *t
	doubted.Gone, doubted.Final = 0, 0
	e.retired.Set(e.hasher, doubted)
	e.census.Touch(t.Node)
	e.journal.retire(t.Node)
}
