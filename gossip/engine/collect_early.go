package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Safety requires only that a majority knows of a delete. Collection also waits for the other members, which spares
// them a resync, and lets the tombstone hide their late writes. A node whose data is mostly dead stops waiting, and
// collects early (R10). If the members in question have failed, the reports show what the majority has. If one is alive,
// it keeps the reports from agreeing, so the node takes a poll instead; see collect_poll.go.

// retainedOverhead is the approximate memory in bytes that an update takes beyond its key and value, unless
// it is packed. It applies to all updates, so that nodes agree on what is mostly dead.
const retainedOverhead = 173

func (s *space) weight() int64 { return s.bytes + retainedOverhead*int64(s.updates) }

func (s *space) deadWeight() int64 {
	return s.deadBytes + retainedOverhead*int64(s.tombstones+s.expired)
}

// IsMostlyDead reports whether the tombstones and expired updates in attached spaces take more memory than the live
// updates, by more than Config.DeadMargin. It is safe for concurrent readers.
func (e *Engine) IsMostlyDead() bool { return e.state.isMostlyDead() }

func (st *state) isMostlyDead() bool {
	var live, dead int64
	for _, s := range st.spaceOrder {
		if s.model != nil {
			dead += s.deadWeight()
			live += s.weight() - s.deadWeight()
		}
	}
	return dead-live > st.cfg.DeadMargin
}

// heavySpaces returns the attachments of the spaces that are worth collecting early. All other spaces together have
// at most Config.DeadMargin of dead data, so a busy cache does not shorten the wait for their deletes.
func (st *state) heavySpaces() (heavy []*attachment) {
	share := st.cfg.DeadMargin / int64(len(st.spaceOrder))
	for _, s := range st.spaceOrder {
		if s.model != nil && s.deadWeight() > share {
			heavy = append(heavy, s.attachment)
		}
	}
	return heavy
}

// earlyCollection is the state of early collection.
type earlyCollection struct {
	batches  uint64          // the calls of Tick in which a sweep has dropped something
	reported clock.Timestamp // the latest stable time among the live members
	swept    clock.Timestamp // the value of reported when it last began a sweep
	poll     *poll           // nil unless one is in progress
	sweep    *sweep          // likewise
}

// A sweep drops the updates within a vector that were dead at a certain time. It can take many calls of Tick.
type sweep struct {
	through        clock.Timestamp
	deletesThrough clock.Timestamp // later tombstones are kept
	within         *vector.Vector
	spaces         []*attachment
	era            uint64                 // the state.era in which within is valid
	kept           []collect.Item[source] // the other items that it has taken from the queue
}

func (sw *sweep) includes(item collect.Item[source]) bool {
	if item.Version > sw.within.Version(item.Replica.id) || !slices.Contains(sw.spaces, item.Replica.attachment) {
		return false
	}
	if item.Time <= sw.deletesThrough {
		return true
	}
	en, ok := item.Replica.entry(item.Version)
	return !ok || !en.Update.IsTombstone()
}

// collectEarly begins or continues an early collection. It follows the ordinary one, which may make it unnecessary.
func (e *Engine) collectEarly(now time.Time) {
	early := &e.collector.early
	if e.collector.unfinished {
		return // the ordinary collection has used up this call's batch
	}
	if early.sweep == nil {
		early.sweep = e.nextSweep(now)
	}
	sw := early.sweep
	if sw == nil {
		return
	}
	if e.Clean() && sw.era == e.state.era {
		before := e.stats.Collected
		more := e.state.collectMatching(sw.through, sw.includes, &sw.kept)
		if e.stats.Collected > before {
			e.state.announceCollection(sw.through)
			early.batches++
		}
		if more {
			e.collector.collectSoon(now)
			return
		}
	}
	e.state.requeue(sw.kept)
	early.sweep = nil
}

// nextSweep returns the sweep that is due, or nil. Releases 0.1 and 0.2 bring back the keys whose deletes they have
// missed, so nothing is collected early while a peer runs one.
func (e *Engine) nextSweep(now time.Time) *sweep {
	early := &e.collector.early
	if !e.IsMostlyDead() || e.initialSync.starting || e.state.tooManyHeads || e.HasPeerOlderThan(message.FormatJoin) {
		early.poll = nil
		return nil
	}
	if !e.Clean() {
		return nil
	}
	v := e.voters.view(now)
	if stable := v.StableAmongLive(e.time.hlc.Last()); stable > 0 {
		early.reported = stable
		if v.Has(members.Absent) && stable != early.swept {
			early.swept = stable
			return e.newSweep(now, stable, e.state.snapshot(now))
		}
	}
	if p := e.advancePoll(now, v); p != nil {
		return e.newSweep(now, p.through, p.target.want)
	}
	return nil
}

// newSweep returns a sweep of the heavy spaces. A program that raises RemoveAfter expects long absences, and needs
// its deletes to win over the absent nodes' writes. Its tombstones therefore stay for RemoveAfter, and only expired values
// are collected early.
func (e *Engine) newSweep(now time.Time, through clock.Timestamp, within *vector.Vector) *sweep {
	sw := &sweep{through: through, deletesThrough: through, within: within, spaces: e.state.heavySpaces(), era: e.state.era}
	if e.cfg.RemoveAfter > defaultRemoveAfter {
		sw.deletesThrough = clock.TimestampOf(e.Time(now).Add(-e.cfg.RemoveAfter))
	}
	return sw
}
