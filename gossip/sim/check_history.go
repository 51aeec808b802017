package sim

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// history is everything that was ever written, as it was first seen: at its writer.
type history struct {
	replicas map[clock.Replica]*replicaHistory
	byKey    map[[2]string][]*record // by space and key
	last     *replicaHistory         // of the latest lookup
}

// replicaHistory is what one replica wrote.
type replicaHistory struct {
	id      clock.Replica
	hash    uint64 // no other's
	written map[clock.Version]*record
	covered clock.Version // some oracle has gone on to here
}

// record is one update as it was written. Nobody else has its bytes.
type record struct {
	model.Update
	hash         uint64        // of its dot
	writerVector clock.Vector  // what its writer knew
	at           time.Duration // when it was written, since the start
	withdrawn    bool          // somebody has taken it away with the life that wrote it

	stranded  bool        // a node has stopped waiting for it, after its writer had gone
	forgotten bool        // it is a delete that a node missed, and that none of its live peers remembered
	collected *collection // nil: no node has collected it
}

func newHistory() *history {
	return &history{replicas: map[clock.Replica]*replicaHistory{}, byKey: map[[2]string][]*record{}}
}

// writesTo returns all updates of the same space and key as r.
func (h *history) writesTo(r *record) []*record { return h.byKey[[2]string{r.Space, string(r.Key)}] }

// replica returns what a replica wrote, and makes it if need be.
func (h *history) replica(id clock.Replica) *replicaHistory {
	if h.last != nil && h.last.id == id {
		return h.last
	}
	a := h.replicas[id]
	if a == nil {
		a = &replicaHistory{id: id, hash: mix(uint64(len(h.replicas)) + 1), written: map[clock.Version]*record{}}
		h.replicas[id] = a
	}
	h.last = a
	return a
}

// get returns an update's record, nil if the update is not known.
func (h *history) get(d clock.Dot) *record { return h.replica(d.Replica).written[d.Version] }

// add returns the record of u, and whether it is new.
func (h *history) add(u *model.Update) (r *record, fresh bool) {
	a := h.replica(u.Replica)
	if r = a.written[u.Version]; r != nil {
		return r, false
	}
	r = &record{Update: *u, hash: a.hashAt(u.Version)}
	r.Key, r.Value = slices.Clone(u.Key), slices.Clone(u.Value)
	a.written[u.Version] = r
	h.byKey[[2]string{r.Space, string(r.Key)}] = append(h.writesTo(r), r)
	return r, true
}

// hashAt returns a number for this version of the author, no other's.
func (a *replicaHistory) hashAt(v clock.Version) uint64 { return mix(a.hash + uint64(v)) }

// between returns the author's records from one version, exclusive, to another.
func (a *replicaHistory) between(all []*record, from, through clock.Version) []*record {
	if uint64(through-from) <= uint64(len(a.written)) {
		for v := from + 1; v <= through; v++ {
			if r := a.written[v]; r != nil {
				all = append(all, r)
			}
		}
		return all
	}
	for v, r := range a.written { // order: whoever reads the result sorts it
		if v > from && v <= through {
			all = append(all, r)
		}
	}
	return all
}

// equals reports whether u is what was written.
func (r *record) equals(u *model.Update) bool {
	return r.Time == u.Time && r.Space == u.Space && r.Kind == u.Kind && r.Expires == u.Expires &&
		bytes.Equal(r.Key, u.Key) && bytes.Equal(r.Value, u.Value) &&
		slices.Equal(r.Deps.All(), u.Deps.All()) && r.Context.Compare(u.Context) == clock.Equal
}

// compareByTime orders records by when they were written: what one builds on comes first.
func compareByTime(a, b *record) int {
	return cmp.Or(cmp.Compare(a.Time, b.Time), a.Dot.Compare(b.Dot))
}

// setHash are hashes of a set of updates: of the tombstones in it, and of the others.
type setHash struct{ tombstones, values uint64 }

// updateSet is a set of retained updates.
type updateSet struct {
	records map[*record]struct{}
	hash    setHash
}

func newUpdateSet() updateSet { return updateSet{records: map[*record]struct{}{}} }

// add puts a record in, unless it is there.
func (s *updateSet) add(r *record) {
	if _, ok := s.records[r]; !ok {
		s.records[r] = struct{}{}
		*s.sum(r) += r.hash
	}
}

// remove takes a record out, if it is there.
func (s *updateSet) remove(r *record) {
	if _, ok := s.records[r]; ok {
		delete(s.records, r)
		*s.sum(r) -= r.hash
	}
}

// sum returns the hash that r counts in.
func (s *updateSet) sum(r *record) *uint64 {
	if r.IsTombstone() {
		return &s.hash.tombstones
	}
	return &s.hash.values
}

// without returns what is in s and not in o, in order.
func (s *updateSet) without(o *updateSet) []*record {
	var all []*record
	for r := range s.records { // order: sorted below
		if _, ok := o.records[r]; !ok {
			all = append(all, r)
		}
	}
	slices.SortFunc(all, compareByTime)
	return all
}

// apply lets a model integrate an update, and keeps the books.
func (s *updateSet) apply(h *history, m model.Model, u *model.Update, r *record) model.Effect {
	effect := m.Apply(u)
	if effect.Redundant {
		return effect
	}
	s.add(r)
	for _, old := range effect.Superseded {
		if o := h.get(old.Dot); o != nil {
			s.remove(o)
		}
	}
	return effect
}
