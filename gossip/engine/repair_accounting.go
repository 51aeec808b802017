package engine

import (
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// An update that the vector covers, and that this node does not retain, is normally dead. Four records say that
// such an update may be live, or that the update that replaced it may be missing:
//
//	Record        Covers              Protects                    Ends when                    Stored
//	exempt        keys and dots       this node's verdicts        no resync is needed          yes
//	suspectHoles  a vector            the peers that it sends to  no resync is needed          no
//	droppedDead   the whole node      local writes                the node is clean            no
//	doubts        ranges of versions  Await and Confirm           the lost horizon is reached  yes
//
// For example, a node drops a damaged copy. The exemption keeps [state.isDead] from rejecting the intact copy, and
// from telling a peer that it is dead. The suspect holes keep the gap from reaching a third node, which would take it
// for an overwrite; see [recovery.markSuspectHoles]. If the node restarts before its resync, all of its holes are suspect.
//
// The last two records, droppedDead and doubts, concern a missing replacement. After a resync has removed a dead
// update, droppedDead warns models that build on their earlier writes; see [Engine.MayLackUpdates]. Doubts remain
// after the node has given up waiting for a replacement, so they are the only one of the four records that a clean
// node keeps; see [Engine.IsInDoubt]. Doubts about the node's own writes also keep MayLackUpdates true.

// accounting is the evidence by which a node tells a dead update from one that it merely lacks.
// Its main part, the accounted vector A, is in replica.accounted. See gossip/design/tombstone-gc.md.
type accounting struct {
	pending []*replica // replicas whose A may be below V

	// exempt holds the hashes of the keys and dots to which A does not apply, because an update was
	// withdrawn there. It is empty unless the node needs a resync.
	exempt map[uint64]bool
	// generation grows each time exempt is emptied, so that a store can empty it too.
	generation uint64

	// declaredDead holds the verdicts of dirty peers, which A does not cover. Without them, the next resync could
	// bring a deleted value back from a stale peer.
	declaredDead map[clock.Dot]bool

	// droppedDead is set if a resync has removed an update since this node was last clean. The update that
	// superseded it may still be missing, because even the peer may have had only a hole in its place.
	droppedDead bool
}

// isDead reports whether this node can prove that an update of r is dead. key is the hash of the
// update's space and key.
//
// Once a tombstone has been collected, the absence of the value is the only record of the delete. The
// version vector V cannot tell that from an update that this node skipped in an open hole, and never
// got a replacement for. If every absent update within V counted as dead, a dirty node would spread
// such a gap as a delete. If none did, any node that was away would bring deleted values back. So the
// accounted vector A decides, and it advances only while the state is known to be exact: when the node
// is clean, or has finished a resync with a clean peer.
func (st *state) isDead(r *replica, version clock.Version, key uint64) bool {
	dot := clock.Dot{Replica: r.id, Version: version}
	switch a := &st.accounting; {
	case !st.collecting || st.cfg.Unsafe.Unaccounted:
		return false // without collection, the model detects every superseded update by itself
	case r.pruned || r.log.Has(version):
		return false
	case a.declaredDead[dot]:
		return true
	default:
		return version <= r.accounted && !a.exempt[key] && !a.exempt[st.hashOfDot(dot)]
	}
}

func (st *state) hashOfDot(d clock.Dot) uint64 { return st.hasher.Member(d, 0).Lo }

// advanceAccounted advances A to V if this node is clean. It must not be called while a message is
// partly applied.
func (st *state) advanceAccounted() {
	if !st.isClean() {
		return
	}
	a := &st.accounting
	for _, r := range a.pending {
		r.unaccounted = false
		if r.accounted < r.version {
			st.journal.touch(r)
			r.accounted = r.version
		}
	}
	clear(a.pending)
	a.pending, a.declaredDead = a.pending[:0], nil
	a.droppedDead = false
	st.resolveDoubts()
	st.dirtySpell++
}

// setAccounted sets A of a replica, which is never above V.
func (st *state) setAccounted(r *replica, version clock.Version) {
	r.accounted = min(version, r.version)
	if r.accounted < r.version && !r.unaccounted {
		r.unaccounted, st.accounting.pending = true, append(st.accounting.pending, r)
	}
}

// adoptAccounted raises A to the vector of a clean peer whose state this node has joined.
func (st *state) adoptAccounted(theirs []DigestEntry) {
	for _, d := range theirs {
		if r := st.lookup(d.Replica); r != nil && d.Version > r.accounted {
			st.journal.touch(r)
			st.setAccounted(r, d.Version)
		}
	}
}

// markDead records that a peer has declared an update of r dead, although it is above A.
func (st *state) markDead(r *replica, version clock.Version) {
	if st.accounting.declaredDead == nil {
		st.accounting.declaredDead = map[clock.Dot]bool{}
	}
	st.accounting.declaredDead[clock.Dot{Replica: r.id, Version: version}] = true
}

// dropDead removes the updates that a peer has declared dead. A tombstone or an expired update is
// removed only if A is about to cover what it has superseded; otherwise it waits to be collected. A
// value that has expired early is removed like a live one, because a restart with the right time
// would show it.
func (st *state) dropDead(dead []clock.Dot, accounted bool, out *Output) {
	before := st.stats.Dead
	for _, d := range dead {
		r := st.lookup(d.Replica)
		if r == nil {
			continue
		}
		en, ok := r.log.Get(d.Version)
		if !ok {
			continue
		}
		awaitsCollection := st.actsAsDelete(en.Update) && !st.isBeforeExpiry(en.Update)
		if awaitsCollection && !accounted {
			continue
		}

		if !accounted {
			st.markDead(r, d.Version)
		}
		st.noteCollection() // otherwise the peer could not have declared it dead
		st.stats.Dead++
		st.stats.DeadBytes += uint64(bytesOf(en.Update))
		st.discardDead(r, en, out)
	}
	if st.stats.Dead > before {
		st.stats.Resets++
		st.accounting.droppedDead = true
	}
}

// earliestRelayedAfter returns the time of the earliest update beyond v, for each relayed space that has one.
func (st *state) earliestRelayedAfter(v *vector.Vector) map[*space]clock.Timestamp {
	earliest := map[*space]clock.Timestamp{}
	for _, r := range st.order {
		for en := range r.log.After(v.Version(r.id)) {
			s := st.lookupSpace(en.Update.Space)
			if s.model != nil {
				continue
			}
			if t, ok := earliest[s]; !ok || en.Update.Time < t {
				earliest[s] = en.Update.Time
			}
		}
	}
	return earliest
}

// dropRelayed removes dead updates from spaces without a model, and reports whether it removed any.
// For each space, dead must list all or none of the dead updates within the vector that was compared.
//
// An update beyond that vector may be dead too, and one of the listed updates may be all that supersedes
// it. An update supersedes only earlier ones in its space, so a listed update is dropped only if it is
// earlier than the time that uncompared has for that space.
func (st *state) dropRelayed(dead []clock.Dot, uncompared map[*space]clock.Timestamp) bool {
	before := st.stats.Trimmed
	for _, d := range dead {
		r := st.lookup(d.Replica)
		if r == nil {
			continue
		}
		en, ok := r.log.Get(d.Version)
		if !ok {
			continue
		}
		s := st.spaces[en.Update.Space]
		limit, isLimited := uncompared[s]
		if s.model == nil && (!isLimited || en.Update.Time < limit) {
			st.discard(r, en, nil)
			st.stats.Trimmed++
		}
	}
	return st.stats.Trimmed > before
}

// exempt excludes a key or a dot, given by its hash, from A.
func (st *state) exempt(hash uint64) {
	a := &st.accounting
	if a.exempt[hash] || st.cfg.Unsafe.NoReopen {
		return
	}
	if a.exempt == nil {
		a.exempt = map[uint64]bool{}
	}
	a.exempt[hash] = true
	st.journal.exempt(hash)
}

// withdraw removes an update that nothing has superseded. The updates that it had superseded are
// live again, so this node must get them back from its peers.
func (st *state) withdraw(r *replica, en updates.Entry, out *Output) {
	st.exempt(st.hasher.Key(en.Update.Space, en.Update.Key))
	st.discard(r, en, out)
	st.suspectAllHoles()
}

// withdrawReissued removes an update that its writer reissues. In a space with contexts, it stores no exemption. The
// updates that the original superseded must stay dead, and the copy's context may no longer name them.
//
// In a map, the original conflicts only with its own copy. It then stays until
// [Engine.startIncarnation] applies that copy, so that a reader without the lock does not miss the
// key while all the other updates are reissued. In other models, it may supersede other copies too.
func (st *state) withdrawReissued(r *replica, en updates.Entry, out *Output) {
	s := st.spaces[en.Update.Space]
	if !s.hasContexts() {
		st.exempt(st.hasher.Key(en.Update.Space, en.Update.Key))
	}

	staysUntilCopied := s.finder != nil && s.modelType == "map"
	if !staysUntilCopied {
		st.discard(r, en, out)
	}
	st.suspectAllHoles()
}

// refetchAfter withdraws the updates of r after a version, and lowers V to it. The node is then dirty
// until it has received the same versions from its peers.
func (st *state) refetchAfter(now time.Time, r *replica, kept clock.Version, out *Output) {
	for _, en := range slices.Collect(r.log.After(kept)) {
		st.withdraw(r, en, out)
	}
	st.forgetSuccessors()
	st.forgetIntact()
	st.onRewind()
	head := r.head
	st.advance(r, kept)
	st.raiseHorizon(r, head)
	st.markDirty(now)
}

// replaceFork withdraws the update have in favor of u, which has the same dot and the given content hash.
func (st *state) replaceFork(r *replica, have updates.Entry, u *model.Update, content uint64, out *Output) {
	st.withdraw(r, have, out)
	st.forgetSuccessors()
	if s := st.getOrAddSpace(u.Space); s != nil {
		st.integrate(r, s, st.hasher.HashEntry(updates.Entry{Update: copyUpdate(r, s, u), Content: content}), out)
	}
}

// discardDamaged drops damaged updates, which may be listed twice. They are not dead, so this node
// needs a resync to get them back.
func (st *state) discardDamaged(damaged []updates.Entry, out *Output) {
	for _, en := range damaged {
		r := st.lookup(en.Update.Replica)
		if _, ok := r.log.Get(en.Update.Version); ok {
			st.stats.Damaged++
			st.exempt(st.hashOfDot(en.Update.Dot))
			st.discard(r, en, out)
			st.suspectAllHoles()
		}
	}
}

// isExplained reports whether a resync with a clean peer that has this vector would account for
// every update that this node lacks. That is so if each hole is covered by the peer's vector, is
// below A, or has a known superseder.
func (st *state) isExplained(theirs *vector.Vector) bool {
	for _, r := range st.order {
		if r.id == st.self || r.pruned {
			continue
		}
		from := min(theirs.Version(r.id), r.version)
		if !st.hasExemptions() {
			from = max(from, r.accounted)
		}
		holes := uint64(r.version-from) - uint64(r.log.CountAfter(from))
		if holes > pack.MaxHoles {
			return false
		}
		for v := from; holes > 0; holes-- {
			v = r.log.NextHole(v)
			if _, _, ok := r.successor(st.era, v); !ok {
				return false
			}
		}
	}
	return true
}

// resyncNeed is the state of a node that needs a resync: it may retain a dead update, or lack a
// live one, in a way that its horizon does not show (R9).
type resyncNeed struct {
	needed       bool
	reasons      uint64         // counts the reasons; a resync settles only those from before its comparison
	suspectHoles *vector.Vector // an open hole up to here may stand for a live update; nil if none may
	missedDrops  bool           // a replica was pruned before A covered it, or a hole below a floor was refused

	// shadows are updates that were replaced before everything that they supersede had arrived,
	// by the hash of their space and key.
	shadows map[uint64][]*model.Update
}

// IsUnsure reports whether this node needs a resync because it may retain a dead update or lack a
// live one (R9). Such a node is not clean, even if its vector has reached its horizon.
func (e *Engine) IsUnsure() bool { return e.state.needsResync() }

// MayLackUpdates reports whether this node may lack a live update that its vector covers, or may have
// dropped an update before the one that superseded it has arrived.
func (e *Engine) MayLackUpdates() bool {
	return e.state.need.suspectHoles != nil || e.state.accounting.droppedDead || e.state.doubtsOwnWrites()
}

func (st *state) needsResync() bool { return st.need.needed }

// isUninformed reports whether other nodes have permanently dropped updates that A does not cover. Those may have
// been deletes. The members that took part in a collection were clean, so it is false for them.
func (st *state) isUninformed() bool {
	belowFloor := func(r *replica) bool { return r.accounted < r.floor }
	return st.needsResync() && (st.need.missedDrops || slices.ContainsFunc(st.order, belowFloor))
}

// markUninformed records a missed collection that leaves no floor here.
func (st *state) markUninformed() {
	st.need.missedDrops = true
	st.exempt(uninformedMark)
}

// uninformedMark is an exemption that matches no update. It represents resyncNeed.missedDrops in the store,
// because exemptions last as long as the need for a resync, and earlier releases can read them.
const uninformedMark = math.MaxUint64

// hasExemptions reports whether any key or dot is exempt from A.
func (st *state) hasExemptions() bool {
	n := len(st.accounting.exempt)
	return n > 1 || (n == 1 && !st.accounting.exempt[uninformedMark])
}

// markInformed records that this node has merged the state of a clean peer that knows of the same prunings.
func (st *state) markInformed() { st.need.missedDrops = false }

// requireResync records a new reason for a resync. Resyncs that have already compared don't settle
// it.
func (st *state) requireResync() {
	st.need.needed = true
	st.need.reasons++
	st.forgetIntact()
	st.dirtySpell++
}

// holdResyncNeed keeps the node dirty until [state.clearResyncNeed], without adding a reason.
func (st *state) holdResyncNeed() { st.need.needed = true }

// suspectAllHoles requires a resync, because any update that this node lacks may be live.
func (st *state) suspectAllHoles() {
	st.requireResync()
	st.need.suspectHoles = st.snapshot(st.time.lastRead)
}

// suspectBatch requires a resync, because the holes of a batch may stand for live updates.
func (st *state) suspectBatch(b *Batch) {
	st.requireResync()
	if st.need.suspectHoles == nil {
		st.need.suspectHoles = new(vector.Vector)
	}
	if d := st.entryOf(b.Replica); b.Through > st.need.suspectHoles.Version(b.Replica) {
		d.Version = b.Through
		st.need.suspectHoles = st.need.suspectHoles.With([]DigestEntry{d})
	}
}

// shadow lets u, which is not retained, supersede other updates for as long as this node needs a
// resync.
//
// A clean node can afford to forget an update that deleted a value, because A covers the value, and
// [state.isDead] rejects it if it ever arrives again. While the node needs a resync, A does not
// advance. If the node drops the deleting update then, nothing here records that the value is dead,
// and the resync itself may bring it back from a peer that missed the delete. The update that replaces
// the dropped one is no protection: its context leaves out what all members had seen superseded, so
// the model takes the old value for a concurrent one, and shows both.
//
// A shadow fills that gap. It is made wherever such an update is lost early: when it is superseded
// ([state.dropSuperseded]), when it is redundant on arrival ([state.integrate]), and when its replica is
// pruned ([state.dropPruned]). Shadows end with the need for a resync, because A then covers the
// values. They are not stored.
func (st *state) shadow(u *model.Update) {
	if st.need.shadows == nil {
		st.need.shadows = map[uint64][]*model.Update{}
	}
	key := st.hasher.Key(u.Space, u.Key)
	st.need.shadows[key] = append(st.need.shadows[key], u)
}

// applyContextOf removes the retained updates that the context of u, an update of r, names. The model has
// not removed them, because it considers u redundant, and the update that makes it so may have a shorter
// context.
func (st *state) applyContextOf(r *replica, s *space, u *model.Update, out *Output) {
	if u.Context.Len() == 0 {
		return
	}
	if st.needsResync() {
		st.shadow(u)
	}
	for id, version := range u.Context.All() {
		other := st.lookup(id)
		if other == nil {
			continue
		}
		if en, ok := other.log.Get(version); ok && en.Update.Space == u.Space && s.anyModel().Supersedes(u, en.Update) {
			st.discard(other, en, out)
			st.liftFloor(r, u.Version) // as in [state.dropSuperseded]
		}
	}
}

// isShadowed reports whether a shadow supersedes u, an update of a space that has a model or is getting one.
func (st *state) isShadowed(s *space, u *model.Update) bool {
	return st.need.shadows != nil && slices.ContainsFunc(st.need.shadows[st.hasher.Key(u.Space, u.Key)], func(by *model.Update) bool {
		return by.Space == u.Space && s.anyModel().Supersedes(by, u)
	})
}

// clearResyncNeed records that all reasons for a resync are settled.
func (st *state) clearResyncNeed() {
	st.need = resyncNeed{reasons: st.need.reasons}
	if a := &st.accounting; len(a.exempt) > 0 {
		a.exempt, st.journal.exempted = nil, nil
		a.generation++
	}
}
