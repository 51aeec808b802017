package state

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// [State.Collect] drops every dead update up to a time. The collections in this file drop only some
// of those: a follower's is limited to its upstream's vector, and a sweep to the spaces whose dead
// updates take the most memory.

// Kept holds the items that a partial collection has taken from the queues, but must not drop.
type Kept []collect.Item[source]

// CollectWithin is like [State.Collect], but drops only the updates that a vector covers. It takes
// the others out of the queues and adds them to kept, which the caller must pass to [State.Requeue]
// when it is done.
func (st *State) CollectWithin(cut Cutoffs, within *vector.Vector, kept *Kept) (more bool) {
	isCovered := func(item collect.Item[source]) bool {
		return item.Version <= within.Version(item.Replica.ID)
	}
	_, more = st.collectMatching(cut, isCovered, kept)
	return more
}

// collectMatching is like [State.CollectWithin], for the updates for which match is true. It also
// reports whether it has dropped any.
func (st *State) collectMatching(cut Cutoffs, match func(collect.Item[source]) bool, kept *Kept) (dropped, more bool) {
	for n := 0; ; n++ {
		q := st.nextToCollect(cut)
		if q == nil {
			return dropped, false
		}
		if n == maxCollectPerTick || st.HasSplitExpiry() {
			return dropped, true
		}

		item := q.Pop()
		if !match(item) && !item.Replica.ended {
			*kept = append(*kept, item)
		} else if st.collectOne(item, cut) {
			dropped = true
		}
	}
}

// Requeue returns the kept items to the collection queues, and empties kept.
func (st *State) Requeue(kept *Kept) {
	for _, item := range *kept {
		if en, ok := item.Replica.entry(item.Version); ok {
			st.enqueue(item.Replica.Replica, en.Update)
		}
	}
	*kept = nil
}

// A Sweep is an early collection (R10). It drops the dead updates of the heavy spaces that are
// within a vector and the cutoffs.
type Sweep struct {
	cutoffs         Cutoffs
	within          *vector.Vector
	tombstoneSpaces []*attachment
	expiredSpaces   []*attachment
	era             uint64 // the era in which within is valid
	kept            Kept
}

// NewSweep returns a sweep of the spaces that are heavy now. Pass it to [State.ContinueSweep].
func (st *State) NewSweep(cut Cutoffs, within *vector.Vector) *Sweep {
	return &Sweep{
		cutoffs:         cut,
		within:          within,
		tombstoneSpaces: st.heavySpaces((*Space).tombstoneWeight),
		expiredSpaces:   st.heavySpaces((*Space).expiredWeight),
		era:             st.Era,
	}
}

// ContinueSweep does a limited amount of a sweep's work. It reports whether it has dropped an
// update, and whether it must be called again. A sweep ends early if the node is dirty, or has
// taken updates back.
func (st *State) ContinueSweep(sw *Sweep) (dropped, more bool) {
	if st.IsClean() && sw.era == st.Era {
		dropped, more = st.collectMatching(sw.cutoffs, sw.includes, &sw.kept)
	}
	if dropped {
		st.AnnounceCollection(sw.cutoffs.Expired)
	}
	if !more {
		st.Requeue(&sw.kept)
	}
	return dropped, more
}

func (sw *Sweep) includes(item collect.Item[source]) bool {
	en, ok := item.Replica.entry(item.Version)
	if !ok || item.Version > sw.within.Version(item.Replica.ID) {
		return false
	}
	if en.Update.IsTombstone() {
		return slices.Contains(sw.tombstoneSpaces, item.Replica.attachment)
	}
	return slices.Contains(sw.expiredSpaces, item.Replica.attachment)
}
