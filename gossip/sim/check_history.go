package sim

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// history records every update ever written, as it was first seen on its writer.
type history struct {
	replicas map[clock.Replica]*replicaHistory
	byKey    map[[2]string][]*record // keyed by space and key
	last     *replicaHistory         // caches the latest lookup
}

// replicaHistory holds the updates that one replica wrote.
type replicaHistory struct {
	id      clock.Replica
	hash    uint64 // unique to this replica
	written map[clock.Version]*record
	covered clock.Version // the highest version to which any oracle has advanced
}

// record is an update as it was written, with its own copy of the key and value.
type record struct {
	model.Update
	hash         uint64        // hash of the dot
	writerVector clock.Vector  // the writer's vector at the time of the write
	at           time.Duration // virtual time of the write
	withdrawn    bool          // some node removed it because its writer's incarnation had ended
	isReissue    bool          // it is a copy of an update of an earlier incarnation

	stranded  bool        // its writer is gone, and a node has stopped waiting for it
	forgotten bool        // it is a delete that one node missed, and that none of its live peers still knew of
	collected *collection // nil until a node collects it
}

func newHistory() *history {
	return &history{replicas: map[clock.Replica]*replicaHistory{}, byKey: map[[2]string][]*record{}}
}

// writesTo returns all updates of the same space and key as r, in the order in which they were first seen.
func (h *history) writesTo(r *record) []*record { return h.byKey[[2]string{r.Space, string(r.Key)}] }

// replica returns the history of a replica, creating it if necessary.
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

// contains reports whether any update satisfies match.
func (h *history) contains(match func(*record) bool) bool {
	for _, a := range h.replicas { // order: any match will do
		for _, r := range a.written { // order: any match will do
			if match(r) {
				return true
			}
		}
	}
	return false
}

// get returns the record with the given dot, or nil.
func (h *history) get(d clock.Dot) *record { return h.replica(d.Replica).written[d.Version] }

// add records u if its dot is new. It returns the record for the dot, and whether it was added.
func (h *history) add(u *model.Update) (r *record, fresh bool) {
	a := h.replica(u.Replica)
	r = a.written[u.Version]
	if r != nil {
		return r, false
	}
	r = &record{Update: *u, hash: a.hashAt(u.Version)}
	r.Key, r.Value = slices.Clone(u.Key), slices.Clone(u.Value)
	a.written[u.Version] = r
	h.byKey[[2]string{r.Space, string(r.Key)}] = append(h.writesTo(r), r)
	return r, true
}

// hashAt returns a hash of the dot with the given version.
func (a *replicaHistory) hashAt(v clock.Version) uint64 { return mix(a.hash + uint64(v)) }

// between appends to dst the records with from < version ≤ through, in no particular order.
func (a *replicaHistory) between(dst []*record, from, through clock.Version) []*record {
	if uint64(through-from) <= uint64(len(a.written)) {
		for v := from + 1; v <= through; v++ {
			if r := a.written[v]; r != nil {
				dst = append(dst, r)
			}
		}
		return dst
	}
	for v, r := range a.written { // order: callers sort the result or ignore its order
		if v > from && v <= through {
			dst = append(dst, r)
		}
	}
	return dst
}

// equals reports whether u has the recorded content.
func (r *record) equals(u *model.Update) bool {
	return r.Time == u.Time && r.Space == u.Space && r.Kind == u.Kind && r.Expires == u.Expires &&
		bytes.Equal(r.Key, u.Key) && bytes.Equal(r.Value, u.Value) &&
		slices.Equal(r.Deps.All(), u.Deps.All()) && r.Context.Compare(u.Context) == clock.Equal
}

// isCopyOf reports whether r has the content of o, which another incarnation of the same node wrote.
func (r *record) isCopyOf(o *record) bool {
	return r.Replica.Node == o.Replica.Node && r.Replica != o.Replica &&
		r.Space == o.Space && r.Kind == o.Kind && bytes.Equal(r.Key, o.Key) && bytes.Equal(r.Value, o.Value)
}

// compareByTime orders records by timestamp, so that an update follows its dependencies.
func compareByTime(a, b *record) int {
	return cmp.Or(cmp.Compare(a.Time, b.Time), a.Dot.Compare(b.Dot))
}

// setHash is the hash of a set of updates, kept separately for tombstones and values.
type setHash struct{ tombstones, values uint64 }

// updateSet is the set of updates that a model retains.
type updateSet struct {
	records map[*record]struct{}
	hash    setHash
}

func newUpdateSet() updateSet { return updateSet{records: map[*record]struct{}{}} }

func (s *updateSet) add(r *record) {
	if _, ok := s.records[r]; !ok {
		s.records[r] = struct{}{}
		*s.sum(r) += r.hash
	}
}

func (s *updateSet) remove(r *record) {
	if _, ok := s.records[r]; ok {
		delete(s.records, r)
		*s.sum(r) -= r.hash
	}
}

// sum returns the half of the set's hash to which r contributes.
func (s *updateSet) sum(r *record) *uint64 {
	if r.IsTombstone() {
		return &s.hash.tombstones
	}
	return &s.hash.values
}

// without returns the records that are in s but not in o, in timestamp order.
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

// apply applies u, whose record is r, to a model, and mirrors the effect in the set.
func (s *updateSet) apply(h *history, apply func(*model.Update) model.Effect, u *model.Update, r *record) model.Effect {
	effect := apply(u)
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
