package engine

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// deadQueues holds the dead updates, by the time that must be stable to collect them. Tombstones have their own
// queue, so that collecting expired values early does not visit the tombstones that must stay.
type deadQueues struct {
	tombstones, expired collect.Queue[source]
}

// cutoffs holds the times up to which a collection drops each kind of dead update.
type cutoffs struct {
	tombstones, expired clock.Timestamp
}

// allThrough returns the cutoffs that treat both kinds alike.
func allThrough(t clock.Timestamp) cutoffs { return cutoffs{tombstones: t, expired: t} }

// includes reports whether a dead update is old enough to be dropped.
func (c cutoffs) includes(u *model.Update) bool {
	if u.IsTombstone() {
		return deadSince(u) <= c.tombstones
	}
	return deadSince(u) <= c.expired
}

// due returns the queue with the earliest item that is within the cutoffs, or nil if there is no such item.
func (q *deadQueues) due(c cutoffs) *collect.Queue[source] {
	hasTombstone := q.tombstones.Len() > 0 && q.tombstones.First().Time <= c.tombstones
	hasExpired := q.expired.Len() > 0 && q.expired.First().Time <= c.expired
	switch {
	case hasExpired && (!hasTombstone || q.expired.First().Time < q.tombstones.First().Time):
		return &q.expired
	case hasTombstone:
		return &q.tombstones
	}
	return nil
}

// enqueue adds a newly retained update to a collection queue if it is dead, or to the expiry
// queue if it has a TTL.
func (st *state) enqueue(r *replica, u *model.Update) {
	if !u.Collectable() {
		return
	}
	s := st.spaces[u.Space]
	item := collect.Item[source]{Time: deadSince(u), Replica: source{r, s.attachment}, Version: u.Version}
	switch {
	case s.isDead(u) && u.IsTombstone():
		st.collectable.tombstones.Add(item, st.countTombstones)
	case s.isDead(u):
		st.collectable.expired.Add(item, st.countExpired)
	case s.expirer != nil && u.Expires != 0:
		item.Time = u.Expires
		st.expiries.Add(item, st.countExpiring)
	}
}

// requeue returns items to the collection queues.
func (st *state) requeue(items []collect.Item[source]) {
	for _, item := range items {
		if en, ok := item.Replica.entry(item.Version); ok {
			st.enqueue(item.Replica.replica, en.Update)
		}
	}
}

// skipSuperseded removes the first items of the collection queues if their updates are gone. It
// reports whether it stopped at its limit.
func (st *state) skipSuperseded() (more bool) {
	skipped := 0
	for _, q := range [...]*collect.Queue[source]{&st.collectable.tombstones, &st.collectable.expired} {
		for q.Len() > 0 && !q.First().IsRetained() {
			if skipped == maxSkipPerTick {
				return true
			}
			q.Pop()
			skipped++
		}
	}
	return false
}

// countDead counts the updates that wait to be collected, in attached spaces.
func (st *state) countDead() int { return st.countTombstones() + st.countExpired() }

func (st *state) countTombstones() int {
	n := 0
	for _, s := range st.spaceOrder {
		if s.model != nil {
			n += s.tombstones
		}
	}
	return n
}

func (st *state) countExpired() int {
	n := 0
	for _, s := range st.spaceOrder {
		n += s.expired // only an attached space has any
	}
	return n
}
