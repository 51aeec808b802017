package state

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/duequeue"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// This file lists and weighs the reserved tombstones. tombstones_reserve.go has the rules.

// writerOverhead is the weight of each writer of reserved tombstones, which cannot be pruned.
const writerOverhead = 2 << 10

// A ref identifies a retained update.
type ref struct {
	replica *Replica
	version clock.Version
}

// A class says how likely it is that an absent writer has seen the key of a tombstone.
type class int

const (
	sure     class = iota // the key existed when the writer went away, or no failure was known
	doubtful              // the key is newer, or the author of the delete could not tell
	classes
)

// A load is a number of tombstones, and the size of their keys and values.
type load struct {
	count int
	bytes int64
}

// add adds a tombstone (sign +1), or subtracts it (-1).
func (l *load) add(u *model.Update, sign int) {
	l.count += sign
	l.bytes += int64(sign) * BytesOf(u)
}

func (l load) weight() int64 { return l.bytes + retainedOverhead*int64(l.count) }

// loads holds the load of each class.
type loads [classes]load

func (l *loads) total() load {
	return load{count: l[sure].count + l[doubtful].count, bytes: l[sure].bytes + l[doubtful].bytes}
}

// reserveTotals describes the reserves of all spaces.
type reserveTotals struct {
	loads    loads
	byWriter map[*Replica]int // the number of tombstones; nil if there are none
}

func (t *reserveTotals) weight() int64 {
	return t.loads.total().weight() + writerOverhead*int64(len(t.byWriter))
}

// countWriter adds a tombstone of r to byWriter (sign +1), or subtracts it (-1).
func (t *reserveTotals) countWriter(r *Replica, sign int) {
	if t.byWriter == nil {
		t.byWriter = map[*Replica]int{}
	}
	t.byWriter[r] += sign

	if t.byWriter[r] == 0 {
		delete(t.byWriter, r)
	}
	if len(t.byWriter) == 0 {
		t.byWriter = nil // a map never shrinks
	}
}

// count adds all tombstones of a reserve (sign +1), or subtracts them (-1).
func (t *reserveTotals) count(rv *reserve, sign int) {
	for c, l := range rv.loads {
		t.loads[c].count += sign * l.count
		t.loads[c].bytes += int64(sign) * l.bytes
	}
	for r := range rv.updates { // order: a sum
		t.countWriter(r.replica, sign)
	}
}

// A reserve holds the tombstones of one attachment that collection has spared.
type reserve struct {
	updates map[ref]struct{}
	queues  [classes]duequeue.Queue[source]
	loads   loads
}

// reserved returns the reserve of s, which is empty if s has no model.
func (s *Space) reserved() *reserve {
	if s.attachment == nil {
		return &noReserve
	}
	return &s.attachment.reserve
}

var noReserve reserve // never changed

func (rv *reserve) len() int { return len(rv.updates) }

// tombstoneWeight returns the reserve's part of [Space.tombstoneWeight].
func (rv *reserve) tombstoneWeight() int64 { return rv.loads.total().weight() }

func (rv *reserve) has(r *Replica, u *model.Update) bool {
	_, ok := rv.updates[ref{r, u.Version}]
	return ok
}

// queueThrough returns a queue whose first item was written by the time t, or nil if there is none.
func (rv *reserve) queueThrough(t clock.Timestamp) *duequeue.Queue[source] {
	for c := range rv.queues {
		if q := &rv.queues[c]; q.Len() > 0 && q.First().Time <= t {
			return q
		}
	}
	return nil
}

// add adds u, a tombstone from the given source.
func (rv *reserve) add(from source, u *model.Update, totals *reserveTotals) {
	if rv.updates == nil {
		rv.updates = map[ref]struct{}{}
	}
	rv.updates[ref{from.Replica, u.Version}] = struct{}{}
	rv.count(from.Replica, u, +1, totals)

	c := classOf(u)
	item := duequeue.Item[source]{Time: u.Time, Replica: from, Version: u.Version}
	rv.queues[c].Add(item, func() int { return rv.loads[c].count })
}

// remove removes u, an update of r, if the reserve has it.
func (rv *reserve) remove(r *Replica, u *model.Update, totals *reserveTotals) {
	if !rv.has(r, u) {
		return
	}

	delete(rv.updates, ref{r, u.Version})
	rv.count(r, u, -1, totals)
	if rv.len() == 0 {
		*rv = reserve{} // a map never shrinks
	}
}

func (rv *reserve) count(r *Replica, u *model.Update, sign int, totals *reserveTotals) {
	c := classOf(u)
	rv.loads[c].add(u, sign)
	totals.loads[c].add(u, sign)
	totals.countWriter(r, sign)
}
