package model

import (
	"bytes"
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
	// table key aliases the key of an update in its group.
	groups         index.Table[[]*Update]
	live           int              // number of groups with a visible update
	expiredThrough *clock.Timestamp // updates that expire at or before this time are hidden; may be nil
	superseded     []*Update        // backs the last Effect's Superseded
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

// put replaces old with group as the siblings of u's key. If any update was dropped, it also
// replaces the table key, which may alias that update.
func (s *siblings) put(u *Update, old, group []*Update) {
	if s.newestVisible(old) != nil {
		s.live--
	}
	if s.newestVisible(group) != nil {
		s.live++
	}
	if len(old) > 0 && len(group) <= len(old) {
		s.groups.Delete(keyOf(u))
	}
	if len(group) > 0 {
		s.groups.Set(keyOf(group[0]), group)
	}
}

// context returns the context for a new update that supersedes all siblings of key. It omits the
// context of a stable sibling, because no member retains those updates. It still includes the
// sibling's own dot, because members do retain the sibling.
func (s *siblings) context(key string, stable clock.Timestamp) clock.Vector {
	var entries []clock.Entry
	for _, u := range s.groups.Get(key) {
		entries = append(entries, clock.Entry(u.Dot))
		if u.Time <= stable {
			continue
		}
		for i := range u.Context.Len() {
			entries = append(entries, u.Context.At(i))
		}
	}
	return clock.NewVector(entries)
}

// visibleUpdates returns the newest visible update of each key, in no particular order.
func (s *siblings) visibleUpdates() []*Update {
	found := make([]*Update, 0, s.live)
	for _, group := range s.groups.All() { // order: the caller sorts the result
		if u := s.newestVisible(group); u != nil {
			found = append(found, u)
		}
	}
	return found
}

// has reports whether key has a visible update.
func (s *siblings) has(key string) bool { return s.newestVisible(s.groups.Get(key)) != nil }

// newestVisible returns the newest visible update in group, or nil if there is none.
func (s *siblings) newestVisible(group []*Update) *Update {
	for _, u := range slices.Backward(group) {
		if s.isVisible(u) {
			return u
		}
	}
	return nil
}

// isVisible reports whether u is neither a tombstone nor expired.
func (s *siblings) isVisible(u *Update) bool {
	return !u.IsTombstone() && (s.expiredThrough == nil || !u.expired(*s.expiredThrough))
}

// expire implements Expirer.Expire. The caller has already advanced expiredThrough to u.Expires. If
// several siblings expire at the same time, only the first one adjusts the count.
func (s *siblings) expire(u *Update) {
	group := s.groups.Get(keyOf(u))
	if s.newestVisible(group) != nil {
		return
	}
	first := slices.IndexFunc(group, func(o *Update) bool { return !o.IsTombstone() && o.Expires == u.Expires })
	if first >= 0 && group[first].Dot == u.Dot {
		s.live--
	}
}
