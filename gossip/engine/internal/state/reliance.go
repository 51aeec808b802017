package state

import (
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// A local call may skip a change because another node has already made it. Ack requests and tokens
// name only this node's versions, so this node issues a placeholder for such changes: a version of
// its own that has no update.
//
// A placeholder is a hole, exactly as if the call had written an update that was superseded at
// once. A node that skips a hole does not reflect its version until it has what the hole stands for
// (R3, R4). So placeholders need no rule of their own on other nodes, and nothing to collect.
//
// An open placeholder stands for this node's whole vector, and travels only in exchanges. A closed
// one stands for the updates of one replica up to a version, and travels over links too.

// reliance records what local calls have relied on since the latest placeholders.
type reliance struct {
	spaces    []*Space      // the spaces whose state they relied on
	needsOpen bool          // they may have relied on any update
	hasRelied bool          // a call of this process has relied on a space
	latest    clock.Version // the latest placeholder of State.Self, or 0
	closers   replacements  // the updates that close the latest placeholders of State.Self
}

// foreignWrites describes the changes that other nodes have made to a space.
type foreignWrites struct {
	exist      bool // there has been one
	isReliedOn bool // the space is in reliance.spaces

	// latest has each replica's highest version in the space since the space's latest placeholders.
	// It is nil if those changes are unknown, as they are before the first placeholder. A space on
	// which no call relies therefore costs nothing.
	latest map[*Replica]clock.Version
}

// maxForeignWriters limits the size of foreignWrites.latest, and so the placeholders for one space.
const maxForeignWriters = 64

// add records a version of another node's replica.
func (f *foreignWrites) add(r *Replica, version clock.Version) {
	f.exist = true
	if f.latest == nil {
		return
	}
	f.latest[r] = max(f.latest[r], version)
	if len(f.latest) > maxForeignWriters {
		f.latest = nil
	}
}

// addUnknown records a change whose writer is unknown.
func (f *foreignWrites) addUnknown() {
	f.exist = true
	f.latest = nil
}

// IsCovered reports whether this node's versions, with the placeholders that are already due, cover
// the whole state of s.
func (st *State) IsCovered(s *Space) bool {
	switch f := &s.foreign; {
	case f.isReliedOn:
		return true
	case f.latest != nil:
		return len(f.latest) == 0
	default:
		return !f.exist && !st.MayLackTombstones()
	}
}

// MayLackTombstones reports whether a key without updates may have been deleted by an update that V
// covers. Its tombstone may have been collected here, or before it arrived.
func (st *State) MayLackTombstones() bool {
	return st.IsCollecting() && (st.Events.FloorRaises > 0 || st.IsRestored() || st.Retired.AnyPruned())
}

// RelyOn records that a local call has relied on the state of s, which must not be covered.
func (st *State) RelyOn(s *Space) {
	s.foreign.isReliedOn = true
	st.reliance.spaces = append(st.reliance.spaces, s)
	st.reliance.hasRelied = true
}

// NeedsPlaceholders reports whether a local call may have relied on an update that this node's
// versions don't cover.
func (st *State) NeedsPlaceholders() bool {
	return st.reliance.needsOpen || len(st.reliance.spaces) > 0
}

// IssuePlaceholders uses the next versions of self, this node's replica, to cover all updates that
// local calls have relied on.
func (st *State) IssuePlaceholders(self *Replica) {
	rl := &st.reliance
	isUnknown := func(s *Space) bool { return s.foreign.latest == nil }
	isOpen := rl.needsOpen || slices.ContainsFunc(rl.spaces, isUnknown)
	if isOpen {
		st.issueHole(self)
	} else {
		st.issueClosed(self)
	}

	for _, s := range rl.spaces {
		s.foreign.latest = map[*Replica]clock.Version{}
		s.foreign.isReliedOn = false
	}
	rl.spaces = nil
	rl.needsOpen = false
	rl.latest = self.Version
	st.AdvanceAccounted()
}

// issueClosed issues a placeholder for each replica that has changed a space that was relied on.
func (st *State) issueClosed(self *Replica) {
	byID := func(a, b *Replica) int { return a.ID.Compare(b.ID) }
	for _, s := range st.reliance.spaces {
		for _, r := range slices.SortedFunc(maps.Keys(s.foreign.latest), byID) {
			st.issueHole(self)
			st.reliance.closers.add(self.Version, r, s.foreign.latest[r], len(st.Replicas))
		}
	}
}

// issueHole uses the next version of self without an update.
func (st *State) issueHole(self *Replica) {
	st.advance(self, self.Version+1)
	self.NoteHole(self.Version)
}

// closerOf returns the update that closes d, if d is a closed placeholder. Once that update is
// gone, the placeholder is open. The update's own successor would not do, because it does not stand
// for the replica's earlier updates.
func (st *State) closerOf(d clock.Dot) (clock.Dot, bool) {
	if st.reliance.closers == nil || d.Replica != st.Self {
		return clock.Dot{}, false
	}
	c := st.reliance.closers.at(d.Version)
	if c.dropped != d.Version || !c.by.Log.Has(c.version) {
		return clock.Dot{}, false
	}
	return clock.Dot{Replica: c.by.ID, Version: c.version}, true
}

// LatestPlaceholder returns the version of this incarnation's latest placeholder, or 0.
func (st *State) LatestPlaceholder() clock.Version { return st.reliance.latest }

// ForgetPlaceholders records that the placeholders so far may never reach other nodes, because
// their incarnation has ended. It reports whether there were any.
func (st *State) ForgetPlaceholders() (hadAny bool) {
	rl := &st.reliance
	hadAny = rl.latest > 0
	rl.needsOpen = rl.needsOpen || hadAny
	rl.latest = 0
	rl.closers = nil
	return hadAny
}
