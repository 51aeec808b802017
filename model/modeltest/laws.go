package modeltest

import (
	"reflect"
	"slices"
)

// recordOrder records how a new update relates to all earlier ones, and checks that Supersedes is
// still a strict partial order.
func (s *sim[M]) recordOrder(id int) *Failure {
	u := &s.issued[id]
	for i := range s.issued {
		o := &s.issued[i]
		if s.oracle.Supersedes(u.oracleCopy, o.oracleCopy) {
			u.supersedes |= singleton(i)
			o.supersededBy |= singleton(id)
		}
		if i != id && s.oracle.Supersedes(o.oracleCopy, u.oracleCopy) {
			o.supersedes |= singleton(id)
			u.supersededBy |= singleton(i)
		}
	}
	for i := range s.issued {
		if o := s.issued[i]; !equalUpdates(o.oracleCopy, o.update) {
			return failf(Immutability, "Supersedes changed an update\ngot  %s\nwant %s", describe(o.oracleCopy), describe(o.update))
		}
	}
	if u.supersedes.has(id) {
		return failf(StrictOrder, "%v supersedes itself", u.update.Dot)
	}
	for i := range (u.supersedes & u.supersededBy).all() {
		return failf(StrictOrder, "%v and %v supersede each other", s.issued[i].update.Dot, u.update.Dot)
	}
	return s.checkTransitive(id)
}

// checkTransitive checks every chain of three updates, each superseding the next, that includes id.
func (s *sim[M]) checkTransitive(id int) *Failure {
	check := func(c, a int) *Failure {
		for b := range (s.issued[a].supersedes &^ s.issued[c].supersedes).all() {
			dot := func(i int) string { return s.issued[i].update.Dot.String() }
			return failf(StrictOrder, "%s supersedes %s, and %[2]s supersedes %[3]s, but %[1]s does not supersede %[3]s:\n"+
				"a node that has never seen %[2]s would keep %[3]s", dot(c), dot(a), dot(b))
		}
		return nil
	}
	u := s.issued[id]
	for a := range u.supersedes.all() {
		if f := check(id, a); f != nil {
			return f
		}
	}
	for c := range u.supersededBy.all() {
		if f := check(c, id); f != nil {
			return f
		}
		for d := range s.issued[c].supersededBy.all() {
			if f := check(d, c); f != nil {
				return f
			}
		}
	}
	return nil
}

// checkLaws replays the history's updates into new models to check each law. Then it checks the
// values that the replicas had while the history ran.
func (s *sim[M]) checkLaws() *Failure {
	for range s.tries {
		for _, law := range []func() *Failure{
			s.checkDeterminism, s.checkConvergence, s.checkCompaction, s.checkTruncation, s.checkIdempotence, s.checkRemoval, s.checkExpiry,
		} {
			if f := law(); f != nil {
				return f
			}
		}
	}
	for _, r := range s.observations {
		if f := s.compare(r.calls, r.retained, r.value, Truncation); f != nil {
			return s.checkWriter(r, f)
		}
	}
	return nil
}

// checkWriter diagnoses the failure f of a replica's observed value. If a new model with the same
// calls has a different value, then a write changed the model directly.
func (s *sim[M]) checkWriter(r observation, f *Failure) *Failure {
	sub, other := s.replay(r.calls)
	if other != nil {
		return other
	}
	v, other := s.value(sub)
	if other != nil {
		return other
	}
	if reflect.DeepEqual(v, r.value) {
		return s.reclassify(f)
	}
	return failf(Convergence, "the writing replica was %s\n%s, as in another model with the same calls:\n"+
		"a write must change the model only through the updates that it issues", s.describeCalls(r.calls), gotWant(r.value, v))
}

// checkDeterminism checks that two models with the same calls have the same value on every read.
func (s *sim[M]) checkDeterminism() *Failure {
	var first any
	for i := range 2 {
		sub, f := s.replay(s.inOrder(s.allUpdates()))
		if f != nil {
			return f
		}
		for j := range 2 {
			v, f := s.value(sub)
			if f != nil {
				return f
			}
			if i+j == 0 {
				first = v
			} else if !reflect.DeepEqual(v, first) {
				how := "compared with another model given the same calls"
				if i == 0 {
					how = "read a second time"
				}
				return failf(Determinism, "%s, %s\n%s", s.describeCalls(sub.calls), how, gotWant(v, first))
			}
		}
	}
	return nil
}

// checkConvergence applies all updates in a random order that preserves each replica's order.
func (s *sim[M]) checkConvergence() *Failure {
	return s.checkCalls(s.shuffled(s.allUpdates()), Convergence)
}

// checkCompaction is like checkConvergence, but omits some superseded updates.
func (s *sim[M]) checkCompaction() *Failure {
	kept := s.allUpdates()
	for id := range kept.all() {
		if s.issued[id].supersededBy != 0 && s.rng.IntN(2) == 0 {
			kept &^= singleton(id)
		}
	}
	return s.checkCalls(s.shuffled(kept), Convergence)
}

// checkTruncation applies a random prefix of each replica's updates. Like the engine, it respects
// only Deps, not what each writer had seen.
func (s *sim[M]) checkTruncation() *Failure {
	return s.reclassify(s.checkCalls(s.shuffled(s.prefix()), Truncation))
}

// reclassify tries to reproduce a Truncation failure with the complete history. If it can, the
// model violates a more basic law, and that failure is returned instead.
func (s *sim[M]) reclassify(f *Failure) *Failure {
	if f == nil || f.Law != Truncation {
		return f
	}
	for range 10 * s.tries {
		if complete := s.checkConvergence(); complete != nil {
			return complete
		}
	}
	return f
}

// checkIdempotence applies random updates again, immediately or later, whether or not they are
// retained.
func (s *sim[M]) checkIdempotence() *Failure {
	var calls []call
	for _, c := range s.shuffled(s.prefix()) {
		calls = append(calls, c)
		for s.rng.IntN(2) == 0 {
			calls = append(calls, call{calls[s.rng.IntN(len(calls))].id, reapplied})
		}
	}
	return s.reclassify(s.checkCalls(calls, Truncation))
}

// checkRemoval checks that Discard undoes exactly one update.
func (s *sim[M]) checkRemoval() *Failure {
	sub, f := s.replay(s.shuffled(s.allUpdates()))
	if f != nil || sub.retained == 0 {
		return f
	}
	complete := sub.retained
	if f := s.checkValue(sub, Convergence); f != nil {
		return f
	}
	for id := range s.leaves(complete).all() {
		if s.issued[id].update.IsTombstone() {
			if f := s.checkCollection(complete, id); f != nil {
				return f
			}
		}
	}
	one := s.pick(s.leaves(complete))
	if f := s.remove(sub, one); f != nil {
		return f
	}
	if f := s.checkValue(sub, Removal); f != nil {
		return f
	}
	if f := s.apply(sub, one, clone(s.issued[one].update), applied); f != nil {
		return f
	}
	if f := s.checkValue(sub, Removal); f != nil {
		return f
	}
	for sub.retained != 0 {
		if f := s.remove(sub, s.pick(s.leaves(sub.retained))); f != nil {
			return f
		}
	}
	if f := s.checkValue(sub, Removal); f != nil {
		return f
	}
	for _, c := range s.shuffled(s.allUpdates()) { // detects state that Discard left behind
		if f := s.apply(sub, c.id, clone(s.issued[c.id].update), applied); f != nil {
			return f
		}
	}
	return s.checkValue(sub, Removal)
}

// checkCollection checks that discarding the tombstone id does not change the value, because nodes
// collect it at different times.
func (s *sim[M]) checkCollection(retained idSet, id int) *Failure {
	with, f := s.expectedValue(retained)
	if f != nil {
		return f
	}
	without, f := s.expectedValue(retained &^ singleton(id))
	if f != nil || reflect.DeepEqual(with, without) {
		return f
	}
	return failf(Removal, "%s\nthe value must not change when the tombstone %v is collected\n%s",
		s.describeCalls(s.inOrder(retained)), s.issued[id].update.Dot, gotWant(without, with))
}

// checkCalls replays calls, and compares the value with that of a new model that was given only the
// retained updates.
func (s *sim[M]) checkCalls(calls []call, law Law) *Failure {
	sub, f := s.replay(calls)
	if f != nil {
		return f
	}
	v, f := s.value(sub)
	if f != nil {
		return f
	}
	return s.compare(sub.calls, sub.retained, v, law)
}

// compare checks value against the value of the retained updates alone. If they differ, it blames
// Idempotence if omitting the repeated calls removes the difference, Supersession if omitting the
// superseded updates does, and law otherwise.
func (s *sim[M]) compare(calls []call, retained idSet, value any, law Law) *Failure {
	want, f := s.expectedValue(retained)
	if f != nil || reflect.DeepEqual(value, want) {
		return f
	}
	fail := failf(law, "%s\n%s, as in %s, which retains the same updates",
		s.describeCalls(calls), gotWant(value, want), s.describeCalls(s.inOrder(retained)))
	for _, cause := range []struct {
		law  Law
		drop func(call) bool
	}{
		{Idempotence, func(c call) bool { return c.kind == reapplied }},
		{Supersession, func(c call) bool { return c.kind == reapplied || !retained.has(c.id) }},
	} {
		sub, f := s.replay(slices.DeleteFunc(slices.Clone(calls), cause.drop))
		if f != nil {
			return f
		}
		if v, f := s.value(sub); f != nil {
			return f
		} else if reflect.DeepEqual(v, want) {
			fail.Law = cause.law
			break
		}
	}
	return fail
}

// checkValue is like compare for the current value of sub. If law is Removal, sub's calls include
// Discard and cannot be replayed, so that law takes the blame.
func (s *sim[M]) checkValue(sub *subject[M], law Law) *Failure {
	v, f := s.value(sub)
	if f != nil {
		return f
	}
	if law != Removal {
		return s.compare(sub.calls, sub.retained, v, law)
	}
	want, f := s.expectedValue(sub.retained)
	if f != nil || reflect.DeepEqual(v, want) {
		return f
	}
	return failf(law, "%s\n%s, as in %s", s.describeCalls(sub.calls), gotWant(v, want), s.describeCalls(s.inOrder(sub.retained)))
}

// expectedValue returns the value of a new model that was given only the updates in ids.
func (s *sim[M]) expectedValue(ids idSet) (any, *Failure) {
	if v, ok := s.expected[ids]; ok {
		return v, nil
	}
	sub, f := s.replay(s.inOrder(ids))
	if f != nil {
		return nil, f
	}
	v, f := s.value(sub)
	s.expected[ids] = v
	return v, f
}

// replay returns a new model to which the updates in calls have been applied.
func (s *sim[M]) replay(calls []call) (*subject[M], *Failure) {
	sub, f := s.newSubject()
	if f != nil {
		return nil, f
	}
	for _, c := range calls {
		if f := s.apply(sub, c.id, clone(s.issued[c.id].update), c.kind); f != nil {
			return nil, f
		}
	}
	return sub, nil
}
