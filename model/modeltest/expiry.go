package modeltest

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// checkExpiry checks that expired updates are hidden, whether Expire is called before or after
// other updates arrive, and that discarding them does not change the value.
func (s *sim[M]) checkExpiry() *Failure {
	if _, ok := any(s.oracle).(model.Expirer); !ok {
		return nil
	}
	ids := s.prefix()
	at := s.randomExpiry(ids)
	last, f := s.replay(s.inOrder(ids))
	if f != nil {
		return f
	}
	if f := s.expireThrough(last, at); f != nil {
		return f
	}
	want, f := s.value(last)
	if f != nil {
		return f
	}
	calls := s.shuffled(ids)
	n := s.rng.IntN(len(calls) + 1)
	sub, f := s.replay(calls[:n])
	if f != nil {
		return f
	}
	if f := s.expireThrough(sub, min(at, s.randomExpiry(ids))); f != nil {
		return f
	}
	for _, c := range calls[n:] {
		if f := s.apply(sub, c.id, clone(s.issued[c.id].update), applied); f != nil {
			return f
		}
	}
	if f := s.expireThrough(sub, at); f != nil {
		return f
	}
	if f := s.checkSameValue(sub, want, last); f != nil {
		return f
	}
	for id := range s.leaves(sub.retained).all() {
		if !s.expires(id, 0, at) {
			continue
		}
		if f := s.remove(sub, id); f != nil {
			return f
		}
		if f := s.checkSameValue(sub, want, last); f != nil {
			return f
		}
	}
	return nil
}

// randomExpiry returns the expiry time of a random update in ids, which may be 0.
func (s *sim[M]) randomExpiry(ids idSet) clock.Timestamp {
	if ids == 0 {
		return 0
	}
	return s.issued[s.pick(ids)].update.Expires
}

// expires reports whether an update expires in the interval (after, at].
func (s *sim[M]) expires(id int, after, at clock.Timestamp) bool {
	u := s.issued[id].update
	return !u.IsTombstone() && u.Expires > after && u.Expires <= at
}

// expireThrough calls Expire for the retained updates that expire by the time at. It skips updates
// that had already expired when they arrived.
func (s *sim[M]) expireThrough(sub *subject[M], at clock.Timestamp) *Failure {
	s.current = sub
	var due []int
	for id := range sub.retained.all() {
		if s.expires(id, sub.expiredThrough, at) {
			due = append(due, id)
		}
	}
	slices.SortStableFunc(due, func(a, b int) int {
		return cmp.Compare(s.issued[a].update.Expires, s.issued[b].update.Expires)
	})
	for _, id := range due {
		sub.calls = append(sub.calls, call{id, expired})
		sub.expiredThrough = s.issued[id].update.Expires
		any(sub.model).(model.Expirer).Expire(sub.latest(id))
	}
	return s.checkUnmodified(sub, "Expire")
}

// checkSameValue checks that sub has the value want, which was read from other.
func (s *sim[M]) checkSameValue(sub *subject[M], want any, other *subject[M]) *Failure {
	v, f := s.value(sub)
	if f != nil || reflect.DeepEqual(v, want) {
		return f
	}
	return failf(Expiry, "%s\n%s, as in %s", s.describeCalls(sub.calls), gotWant(v, want), s.describeCalls(other.calls))
}
