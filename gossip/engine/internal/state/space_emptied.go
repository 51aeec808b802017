package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bookkeeping"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A space is emptied if it has no model, and only tombstones and expired values. Those hide nothing
// that this node retains, so no model is needed to collect them. A space whose deletes an absent
// writer may need stays whole, because its tombstones are in no reserve.

// maxEmptied is the number of emptied spaces that do not count toward Config.MaxSpaces.
const maxEmptied = 500

// trackDeath records that u, a tombstone or a value with a TTL, is about to be added (sign +1) or
// removed (-1).
func (s *Space) trackDeath(u *model.Update, sign int) {
	if classOf(u) == sure {
		s.sureDeletes += sign
	}
	if u.IsTombstone() || isShortened(u) {
		s.lastDelete = max(s.lastDelete, u.Time)
	}
	if u.IsTombstone() {
		return
	}

	if sign > 0 && s.Expiring+s.Expired == 0 {
		s.lastExpiry = 0
	}
	if deadSince(u) >= s.lastExpiry {
		s.lastExpiry = deadSince(u)
		s.hasLostLastExpiry = sign < 0
	}
}

// findLastExpiry lowers the time s.lastExpiry to that of a retained value. It visits every update,
// so it does nothing unless that can show s to be emptied by the time t.
func (st *State) findLastExpiry(s *Space, t clock.Timestamp) {
	if !s.hasLostLastExpiry || s.Expiring == 0 || !s.mayBeEmptiedBy(t) {
		return
	}

	s.lastExpiry = 0
	s.hasLostLastExpiry = false
	for u := range st.updatesIn(s) {
		if !u.IsTombstone() {
			s.lastExpiry = max(s.lastExpiry, deadSince(u))
		}
	}
}

// mayBeEmptiedBy is like [Space.isEmptiedBy], but ignores when the values expire.
func (s *Space) mayBeEmptiedBy(t clock.Timestamp) bool {
	hasOnlyDying := s.Updates > 0 && s.Updates == s.Tombstones+s.Expiring
	return hasOnlyDying && s.lastDelete <= t && !s.HasModel()
}

// isEmptiedBy reports whether s has updates but no model, and all of them were dead by the time t.
func (s *Space) isEmptiedBy(t clock.Timestamp) bool {
	return s.mayBeEmptiedBy(t) && (s.Expiring == 0 || s.lastExpiry <= t)
}

// IsEmptied reports whether s is emptied.
func (st *State) IsEmptied(s *Space) bool { return s.isEmptiedBy(st.time.HLC.Last()) }

// CountSpaces returns the number of spaces that count toward Config.MaxSpaces. It is safe for
// concurrent readers.
func (st *State) CountSpaces() int {
	used, emptied := 0, 0
	for _, s := range st.Spaces {
		switch {
		case s.IsUnused() || strings.HasPrefix(s.Name, bookkeeping.ReservedPrefix):
		case st.IsEmptied(s):
			emptied++
		default:
			used++
		}
	}
	return used + max(0, emptied-maxEmptied)
}

// isAwaited reports whether a delete in s may hide a write of a node that is away.
func (st *State) isAwaited(s *Space) bool {
	return st.isUnsettled(s.lastDelete) && s.hidesUnseen() && st.cfg.MaxReserve >= 0
}

// EmptiedSpaces returns the spaces that were emptied by the time through, and that no absent writer
// needs. It adds as many needed ones as it takes to leave at most maxEmptied of those, or maxSpaces
// spaces in all: first the spaces without a sure delete, and then the oldest. So a node that only
// relays a program's spaces forgets none.
func (st *State) EmptiedSpaces(through clock.Timestamp, maxSpaces int) (emptied []*Space) {
	if st.relayed == 0 {
		return nil
	}

	through = min(through, st.time.ConfirmedTime()) // a fast clock must not expire values
	var awaited []*Space
	for _, s := range st.Spaces {
		st.findLastExpiry(s, through)
		switch {
		case !s.isEmptiedBy(through):
		case st.isAwaited(s):
			awaited = append(awaited, s)
		default:
			emptied = append(emptied, s)
		}
	}
	if len(awaited) <= maxEmptied {
		return emptied
	}

	remaining := st.CountSpaces() + maxEmptied - len(emptied)
	excess := min(len(awaited)-maxEmptied, remaining-maxSpaces)
	if excess <= 0 {
		return emptied
	}

	slices.SortStableFunc(awaited, func(a, b *Space) int {
		return cmp.Or(cmp.Compare(min(a.sureDeletes, 1), min(b.sureDeletes, 1)), cmp.Compare(a.lastDelete, b.lastDelete))
	})
	return append(emptied, awaited[:excess]...)
}

// CollectEmptied drops the updates of the spaces from [State.EmptiedSpaces] that were dead at a
// stable time. It reports whether it stopped at its limit.
func (st *State) CollectEmptied(emptied []*Space, stable clock.Timestamp) (more bool) {
	steps := 0
	for _, s := range emptied {
		if !s.isEmptiedBy(stable) {
			continue
		}

		for u := range st.updatesIn(s) {
			if steps == maxCollectPerCall {
				return true
			}
			steps++

			isDelete := u.IsTombstone() || isShortened(u)
			if isDelete && st.isAwaited(s) && st.isUnsettled(u.Time) {
				st.counts.Forgotten++
			}
			st.Events.RelayDrops++
			st.AnnounceCollection(deadSince(u))
			st.drop(st.Lookup(u.Replica), u)
		}
	}
	return false
}
