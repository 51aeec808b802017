package model

import (
	"bytes"
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// siblings holds, for each key, the updates that no other update has seen. It is the state of a Set
// or Register.
//
// An update's context is a per-key version vector. It covers the updates that the writer saw for
// that key, and everything that those had seen, so "has seen" stays transitive after the
// intermediate updates are gone. The dots alone would not be enough. The engine's vector would be
// too much, because it also covers updates that arrived for other keys.
type siblings struct {
	// Each group is sorted by compareUpdates and never modified in place, so readers may keep it. A
	// tree key aliases the key of an update in its group.
	groups         index.Tree[[]*Update]
	live           int             // number of groups with a visible update
	expiredThrough clock.Timestamp // updates that expire at or before this time are hidden
	superseded     []*Update       // backs the last Effect's Superseded
}

// supersedesSibling implements Model.Supersedes: a supersedes b if it has seen b.
func supersedesSibling(a, b *Update) bool {
	return a.Dot != b.Dot && a.Context.Covers(b.Dot) && bytes.Equal(a.Key, b.Key)
}

// apply implements Model.Apply.
func (s *siblings) apply(u *Update) Effect {
	group := s.groups.Get(keyOf(u))
	for _, old := range group {
		switch {
		case old.Dot == u.Dot:
			return Effect{}
		case old.Context.Covers(u.Dot):
			return Effect{Redundant: true}
		}
	}
	clear(s.superseded)
	s.superseded = s.superseded[:0]
	kept := make([]*Update, 0, len(group)+1)
	for _, old := range group {
		if u.Context.Covers(old.Dot) {
			s.superseded = append(s.superseded, old)
		} else {
			kept = append(kept, old)
		}
	}
	i, _ := slices.BinarySearchFunc(kept, u, compareUpdates)
	s.put(u, group, slices.Insert(kept, i, u))
	return Effect{Superseded: s.superseded}
}

// discard implements Model.Discard.
func (s *siblings) discard(u *Update) {
	group := s.groups.Get(keyOf(u))
	i := slices.IndexFunc(group, func(o *Update) bool { return o.Dot == u.Dot })
	if i < 0 {
		return
	}
	s.put(u, group, slices.Delete(slices.Clone(group), i, i+1))
}

// verify implements Verifier.Verify.
func (s *siblings) verify(u *Update) bool {
	return slices.ContainsFunc(s.groups.Get(keyOf(u)), func(held *Update) bool { return sameUpdate(held, u) })
}

// put replaces old with group as the siblings of u's key.
func (s *siblings) put(u *Update, old, group []*Update) {
	if newestVisible(old, s.expiredThrough) != nil {
		s.live--
	}
	if newestVisible(group, s.expiredThrough) != nil {
		s.live++
	}
	if len(group) == 0 {
		s.groups.Delete(keyOf(u))
	} else {
		s.groups.Set(keyOf(group[0]), group)
	}
}

// stability is what a writer knows about the updates that the other members retain.
type stability struct {
	through clock.Timestamp // see StableHost; 0 if it is unknown
	pruned  HistoryHost     // nil if the host does not prune
}

// stableTime returns what h knows about stable updates. Call it only in a function passed to Write.
func stableTime(h Host) (s stability) {
	if stable, ok := h.(StableHost); ok {
		s.through = stable.Stable()
	}
	s.pruned, _ = h.(HistoryHost)
	return s
}

// smallContext is the largest number of entries at which a context still keeps those of pruned
// replicas. A node that skips from an update to a replacement with a shorter context needs a resync,
// so entries are dropped several at a time.
const smallContext = 8

// contextAfter returns the context for a new update that supersedes all of group. It always includes
// the siblings' own dots, because members retain the siblings. Of their contexts, it omits what no
// member retains: the whole context of a stable sibling, and the entries of pruned replicas. The
// second rule bounds the context of a key that is written too often for any sibling to be stable.
func contextAfter(group []*Update, stable stability) clock.Vector {
	var entries []clock.Entry
	for _, u := range group {
		entries = append(entries, clock.Entry(u.Dot))
		if u.Time <= stable.through {
			continue
		}
		trim := stable.pruned != nil && u.Context.Len() > smallContext
		for i := range u.Context.Len() {
			if e := u.Context.At(i); !trim || !stable.pruned.IsPruned(clock.Dot(e)) {
				entries = append(entries, e)
			}
		}
	}
	return clock.NewVector(entries)
}

// has reports whether key has a visible update.
func (s *siblings) has(key string) bool {
	return newestVisible(s.groups.Get(key), s.expiredThrough) != nil
}

// newestVisible returns the newest visible update in group, or nil if there is none.
func newestVisible(group []*Update, expiredThrough clock.Timestamp) *Update {
	for _, u := range slices.Backward(group) {
		if isVisible(u, expiredThrough) {
			return u
		}
	}
	return nil
}

// isVisible reports whether u is neither a tombstone nor expired.
func isVisible(u *Update, expiredThrough clock.Timestamp) bool {
	return !u.IsTombstone() && !u.expired(expiredThrough)
}

// expire implements Expirer.Expire. If several siblings expire at the same time, only the first one
// adjusts the count.
func (s *siblings) expire(u *Update) {
	s.expiredThrough = u.Expires
	group := s.groups.Get(keyOf(u))
	if newestVisible(group, s.expiredThrough) != nil {
		return
	}
	first := slices.IndexFunc(group, func(o *Update) bool { return !o.IsTombstone() && o.Expires == u.Expires })
	if first >= 0 && group[first].Dot == u.Dot {
		s.live--
	}
}

// siblingsView is the state of siblings at one moment. Reading it needs no lock.
type siblingsView struct {
	groups         index.View[[]*Update]
	expiredThrough clock.Timestamp
}

// snapshot returns the current state in constant time. The caller must hold the lock.
func (s *siblings) snapshot() siblingsView {
	return siblingsView{s.groups.Snapshot(), s.expiredThrough}
}

// visible iterates in order over the keys that start with prefix and have a visible update, and
// their groups. The keys alias updates.
func (v siblingsView) visible(prefix string) iter.Seq2[string, []*Update] {
	return func(yield func(string, []*Update) bool) {
		for key, group := range v.groups.Prefix(prefix) {
			if newestVisible(group, v.expiredThrough) != nil && !yield(key, group) {
				return
			}
		}
	}
}
