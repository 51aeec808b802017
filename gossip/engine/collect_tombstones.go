package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	// maxCollectPerTick bounds how many updates one Tick collects, so that it does not hold its
	// caller's lock for more than about half a millisecond (BenchmarkCollect).
	maxCollectPerTick = 256
	// maxSkipPerTick bounds how many superseded items one Tick removes from the queue.
	maxSkipPerTick = 1024
	// collectPause is the delay before the next Tick collects more. It lets others take the
	// caller's lock.
	collectPause = time.Microsecond
)

// A source says where a queued update came from: its replica, and the attachment of its space.
// Detach thus cancels all items of a space without looking for them.
type source struct {
	*replica
	*attachment
}

// entry returns the update with this version, unless it is no longer retained or has been canceled.
func (s source) entry(v clock.Version) (updates.Entry, bool) {
	if s.ended {
		return updates.Entry{}, false
	}
	return s.log.Get(v)
}

// Retains implements collect.Replica.
func (s source) Retains(v clock.Version) bool { return !s.ended && s.log.Has(v) }

// collect drops the updates of attached spaces that were dead at the stable time through. It reports
// whether it stopped at its limit.
//
// Every member has these updates, so none of them still retains a value that they deleted. A node that
// was not a member may. For that node the dropped tombstone is just a hole, and it would keep the value
// and become clean. So dropping an update raises the floor of its replica, every batch carries that
// floor, and a node that receives an open hole below it resyncs; see [recovery.acceptBelowFloor].
func (st *state) collect(through clock.Timestamp) (more bool) {
	cut := allThrough(through)
	for n := 0; ; n++ {
		q := st.nextToCollect(cut)
		if q == nil {
			return false
		}
		// Collection changes models, so it waits while an expiry is split across calls.
		if n == maxCollectPerTick || st.split.at != 0 {
			return true
		}
		item := q.Pop()
		dropped := st.collectOne(item, cut)
		if dropped {
			st.announceCollection(item.Time)
		}
	}
}

// collectOne drops an update if it is still retained, and is within the cutoffs.
func (st *state) collectOne(item collect.Item[source], cut cutoffs) bool {
	en, ok := item.Replica.entry(item.Version)
	if !ok {
		return false
	}
	u := en.Update
	s := st.spaces[u.Space]
	if s.model == nil || !s.isDead(u) || !cut.includes(u) {
		return false
	}
	s.model.Discard(u)
	st.removeFromLog(s, item.Replica.replica, u)
	st.liftFloor(item.Replica.replica, item.Version)
	st.countCollected(u)
	return true
}

// collectThrough drops the tombstones and expired updates of a replica up to a version, because
// other nodes have already collected them. An expired update is dropped only if it had expired by
// the time hlc.
func (st *state) collectThrough(r *replica, floor clock.Version, hlc clock.Timestamp, out *Output) {
	if floor > r.version {
		return
	}
	st.liftFloor(r, floor)
	// List the updates first, because dropping them changes the log.
	var dead []*model.Update
	for en := range r.log.After(0) {
		if en.Update.Version > r.floor {
			break
		}
		if u := en.Update; st.spaces[u.Space].isDead(u) && deadSince(u) <= max(u.Time, hlc) {
			dead = append(dead, u)
		}
	}
	for _, u := range dead {
		s := st.spaces[u.Space]
		// A pending expiry must finish before the model changes.
		st.finishExpiry(s, out)
		s.model.Discard(u)
		st.removeFromLog(s, r, u)
		st.countCollected(u)
	}
}

func (st *state) countCollected(u *model.Update) {
	st.newestCollected = max(st.newestCollected, u.Time)
	st.stats.Collected++
	st.stats.CollectedBytes += uint64(bytesOf(u))
}

// liftFloor raises the floor of r.
func (st *state) liftFloor(r *replica, floor clock.Version) {
	if floor > r.floor {
		st.touch(r)
		r.floor = floor
		st.floorRaises++
		st.collecting = true
	}
}

// noteCollection records that some node may have collected a tombstone. From then on, the absence of an
// update can mean that it was deleted; see [state.isDead].
func (st *state) noteCollection() { st.collecting = true }

// announceCollection records that this node has collected up to a time. Followers repeat the collection, and
// members get a newer report.
func (st *state) announceCollection(through clock.Timestamp) {
	st.collected = max(st.collected, through)
}

// collectMatching is like [state.collect], but drops only the updates for which match is true. It
// takes the others out of the queue and appends them to kept, which the caller must pass to
// [state.requeue] when it is done.
func (st *state) collectMatching(cut cutoffs, match func(collect.Item[source]) bool, kept *[]collect.Item[source]) (more bool) {
	for n := 0; ; n++ {
		q := st.nextToCollect(cut)
		if q == nil {
			return false
		}
		if n == maxCollectPerTick || st.split.at != 0 {
			return true
		}
		item := q.Pop()
		if match(item) || item.Replica.ended {
			st.collectOne(item, cut)
		} else {
			*kept = append(*kept, item)
		}
	}
}
