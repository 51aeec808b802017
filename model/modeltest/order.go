package modeltest

import "github.com/insecure-scuttlebutt/scuttlebutt/model"

// allUpdates returns the set of all issued updates.
func (s *sim[M]) allUpdates() idSet { return singleton(len(s.issued)) - 1 }

// prefix returns a random prefix of each replica's updates, excluding updates whose Deps are
// missing.
func (s *sim[M]) prefix() idSet {
	var ids idSet
	for _, r := range s.replicas {
		for _, id := range r.own[:s.rng.IntN(len(r.own)+1)] {
			ids |= singleton(id)
		}
	}
	for id := range ids.all() { // in issue order, so that dependencies are removed before their dependents
		u := s.issued[id].update
		if u.Version > 1 && !ids.has(s.replicas[s.issued[id].author].own[u.Version-2]) || s.depends(u)&^ids != 0 {
			ids &^= singleton(id)
		}
	}
	return ids
}

func (s *sim[M]) depends(u *model.Update) idSet {
	var ids idSet
	for _, d := range u.Deps.All() {
		ids |= singleton(s.byDot[d])
	}
	return ids
}

// leaves returns the members of ids that no other member lists in Deps. Only those may be
// discarded, because a causal model need not tolerate a missing dependency.
func (s *sim[M]) leaves(ids idSet) idSet {
	leaves := ids
	for id := range ids.all() {
		leaves &^= s.depends(s.issued[id].update)
	}
	return leaves
}

// inOrder returns calls that apply ids in the order in which they were issued.
func (s *sim[M]) inOrder(ids idSet) []call {
	calls := make([]call, 0, ids.len())
	for id := range ids.all() {
		calls = append(calls, call{id, applied})
	}
	return calls
}

// shuffled returns calls that apply ids in a random order that preserves each replica's order and
// respects Deps.
func (s *sim[M]) shuffled(ids idSet) []call {
	calls := make([]call, 0, ids.len())
	for left := ids; left != 0; {
		var next idSet // each replica's first remaining update, if its Deps are met
		var authors uint
		for id := range left.all() {
			is := &s.issued[id]
			if authors>>is.author&1 == 0 && s.depends(is.update)&left == 0 {
				next |= singleton(id)
			}
			authors |= 1 << is.author
		}
		id := s.pick(next)
		left &^= singleton(id)
		calls = append(calls, call{id, applied})
	}
	return calls
}

// pick returns a random member of ids.
func (s *sim[M]) pick(ids idSet) int {
	n := s.rng.IntN(ids.len())
	for id := range ids.all() {
		if n == 0 {
			return id
		}
		n--
	}
	panic("modeltest: pick from an empty set")
}
