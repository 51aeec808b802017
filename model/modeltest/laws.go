package modeltest

import (
	"reflect"
	"slices"
)

// recordOrder records how a new update relates to all earlier ones, and checks that Supersedes is
// still a strict partial order.
func (s *sim[M]) relate(id int) *Failure {
	u := &s.issued[id]
	for i := range s.issued {
		o := &s.issued[i]
		if s.arbiter.Supersedes(u.asked, o.asked) {
			u.beats |= only(i)
			o.beatenBy |= only(id)
		}
		if i != id && s.arbiter.Supersedes(o.asked, u.asked) {
			o.beats |= only(id)
			u.beatenBy |= only(i)
		}
	}
	for i := range s.issued {
		if o := s.issued[i]; !same(o.asked, o.update) {
			return failf(Immutability, "Supersedes changed an update\ngot  %s\nwant %s", describe(o.asked), describe(o.update))
		}
	}
	if u.beats.has(id) {
		return failf(StrictOrder, "%v supersedes itself", u.update.Dot)
	}
	for i := range (u.beats & u.beatenBy).all() {
		return failf(StrictOrder, "%v and %v supersede each other", s.issued[i].update.Dot, u.update.Dot)
	}
	return s.transitive(id)
}

// checkTransitive checks every chain of three updates, each superseding the next, that includes id.
func (s *sim[M]) transitive(id int) *Failure {
	check := func(c, a int) *Failure {
		for b := range (s.issued[a].beats &^ s.issued[c].beats).all() {
			dot := func(i int) string { return s.issued[i].update.Dot.String() }
			return failf(StrictOrder, "%s supersedes %s, and %[2]s supersedes %[3]s, but %[1]s does not supersede %[3]s:\n"+
				"a node that has never seen %[2]s would keep %[3]s", dot(c), dot(a), dot(b))
		}
		return nil
	}
	u := s.issued[id]
	for a := range u.beats.all() {
		if f := check(id, a); f != nil {
			return f
		}
	}
	for c := range u.beatenBy.all() {
		if f := check(c, id); f != nil {
			return f
		}
		for d := range s.issued[c].beatenBy.all() {
			if f := check(d, c); f != nil {
				return f
			}
		}
	}
	return nil
}

// checkLaws replays the history's updates into new models to check each law. Then it checks the
// values that the replicas had while the history ran.
func (s *sim[M]) laws() *Failure {
	for range s.tries {
		for _, law := range []func() *Failure{
			s.determinism, s.convergence, s.compaction, s.truncation, s.idempotence, s.removal, s.expiry,
		} {
			if f := law(); f != nil {
				return f
			}
		}
	}
	for _, r := range s.readings {
		if f := s.compare(r.calls, r.retained, r.value, Truncation); f != nil {
			return s.blameWriter(r, f)
		}
	}
	return nil
}

// checkWriter diagnoses the failure f of a replica's observed value. If a new model with the same
// calls has a different value, then a write changed the model directly.
func (s *sim[M]) blameWriter(r reading, f *Failure) *Failure {
	sub, other := s.feed(r.calls)
	if other != nil {
		return other
	}
	v, other := s.value(sub)
	if other != nil {
		return other
	}
	if reflect.DeepEqual(v, r.value) {
		return s.blame(f)
	}
	return failf(Convergence, "the writing replica was %s\n%s, as in another model with the same calls:\n"+
		"a write must change the model only through the updates that it issues", s.story(r.calls), gotWant(r.value, v))
}

// checkDeterminism checks that two models with the same calls have the same value on every read.
func (s *sim[M]) determinism() *Failure {
	var first any
	for i := range 2 {
		sub, f := s.feed(s.inOrder(s.everything()))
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
				return failf(Determinism, "%s, %s\n%s", s.story(sub.calls), how, gotWant(v, first))
			}
		}
	}
	return nil
}

// checkConvergence applies all updates in a random order that preserves each replica's order.
func (s *sim[M]) convergence() *Failure {
	return s.check(s.shuffled(s.everything()), Convergence)
}

// checkCompaction is like checkConvergence, but omits some superseded updates.
func (s *sim[M]) compaction() *Failure {
	kept := s.everything()
	for id := range kept.all() {
		if s.issued[id].beatenBy != 0 && s.rng.IntN(2) == 0 {
			kept &^= only(id)
		}
	}
	return s.check(s.shuffled(kept), Convergence)
}

// checkTruncation applies a random prefix of each replica's updates. Like the engine, it respects
// only Deps, not what each writer had seen.
func (s *sim[M]) truncation() *Failure {
	return s.blame(s.check(s.shuffled(s.prefix()), Truncation))
}

// reclassify tries to reproduce a Truncation failure with the complete history. If it can, the
// model violates a more basic law, and that failure is returned instead.
func (s *sim[M]) blame(f *Failure) *Failure {
	if f == nil || f.Law != Truncation {
		return f
	}
	for range 10 * s.tries {
		if complete := s.convergence(); complete != nil {
			return complete
		}
	}
	return f
}

// checkIdempotence applies random updates again, immediately or later, whether or not they are
// retained.
func (s *sim[M]) idempotence() *Failure {
	var calls []call
	for _, c := range s.shuffled(s.prefix()) {
		calls = append(calls, c)
		for s.rng.IntN(2) == 0 {
			calls = append(calls, call{calls[s.rng.IntN(len(calls))].id, again})
		}
	}
	return s.blame(s.check(calls, Truncation))
}

// checkRemoval checks that Discard undoes exactly one update.
func (s *sim[M]) removal() *Failure {
	sub, f := s.feed(s.shuffled(s.everything()))
	if f != nil || sub.retained == 0 {
		return f
	}
	complete := sub.retained
	if f := s.shows(sub, Convergence); f != nil {
		return f
	}
	for id := range s.leaves(complete).all() {
		if s.issued[id].update.IsTombstone() {
			if f := s.collect(complete, id); f != nil {
				return f
			}
		}
	}
	one := s.pick(s.leaves(complete))
	if f := s.remove(sub, one); f != nil {
		return f
	}
	if f := s.shows(sub, Removal); f != nil {
		return f
	}
	if f := s.apply(sub, one, clone(s.issued[one].update), applied); f != nil {
		return f
	}
	if f := s.shows(sub, Removal); f != nil {
		return f
	}
	for sub.retained != 0 {
		if f := s.remove(sub, s.pick(s.leaves(sub.retained))); f != nil {
			return f
		}
	}
	if f := s.shows(sub, Removal); f != nil {
		return f
	}
	for _, c := range s.shuffled(s.everything()) { // detects state that Discard left behind
		if f := s.apply(sub, c.id, clone(s.issued[c.id].update), applied); f != nil {
			return f
		}
	}
	return s.shows(sub, Removal)
}

// checkCollection checks that discarding the tombstone id does not change the value, because nodes
// collect it at different times.
func (s *sim[M]) collect(retained set, id int) *Failure {
	with, f := s.want(retained)
	if f != nil {
		return f
	}
	without, f := s.want(retained &^ only(id))
	if f != nil || reflect.DeepEqual(with, without) {
		return f
	}
	return failf(Removal, "%s\nthe value must not change when the tombstone %v is collected\n%s",
		s.story(s.inOrder(retained)), s.issued[id].update.Dot, gotWant(without, with))
}

// checkCalls replays calls, and compares the value with that of a new model that was given only the
// retained updates.
func (s *sim[M]) check(calls []call, law Law) *Failure {
	sub, f := s.feed(calls)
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
func (s *sim[M]) compare(calls []call, retained set, value any, law Law) *Failure {
	want, f := s.want(retained)
	if f != nil || reflect.DeepEqual(value, want) {
		return f
	}
	fail := failf(law, "%s\n%s, as in %s, which retains the same updates",
		s.story(calls), gotWant(value, want), s.story(s.inOrder(retained)))
	for _, cause := range []struct {
		law  Law
		drop func(call) bool
	}{
		{Idempotence, func(c call) bool { return c.kind == again }},
		{Supersession, func(c call) bool { return c.kind == again || !retained.has(c.id) }},
	} {
		sub, f := s.feed(slices.DeleteFunc(slices.Clone(calls), cause.drop))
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
func (s *sim[M]) shows(sub *subject[M], law Law) *Failure {
	v, f := s.value(sub)
	if f != nil {
		return f
	}
	if law != Removal {
		return s.compare(sub.calls, sub.retained, v, law)
	}
	want, f := s.want(sub.retained)
	if f != nil || reflect.DeepEqual(v, want) {
		return f
	}
	return failf(law, "%s\n%s, as in %s", s.story(sub.calls), gotWant(v, want), s.story(s.inOrder(sub.retained)))
}

// expectedValue returns the value of a new model that was given only the updates in ids.
func (s *sim[M]) want(ids set) (any, *Failure) {
	if v, ok := s.wants[ids]; ok {
		return v, nil
	}
	sub, f := s.feed(s.inOrder(ids))
	if f != nil {
		return nil, f
	}
	v, f := s.value(sub)
	s.wants[ids] = v
	return v, f
}

// replay returns a new model to which the updates in calls have been applied.
func (s *sim[M]) feed(calls []call) (*subject[M], *Failure) {
	sub, f := s.subject()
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
