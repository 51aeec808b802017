package state

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A digestCache keeps the vector for digests, so that the cost of a snapshot depends only on what
// has changed.
type digestCache struct {
	vector  *vector.Vector        // the last result of Snapshot
	held    []message.DigestEntry // its entries that are marked as held
	changed []*Replica            // the replicas whose entries may be outdated
}

// Snapshot returns this node's vector for digests. Its cost depends on how many replicas have
// changed since the last call.
func (st *State) Snapshot(now time.Time) *vector.Vector {
	if len(st.digest.changed) == 0 {
		return st.digest.vector
	}

	// Sort first, which puts the entries in the vector's order, and duplicates next to each other.
	slices.SortFunc(st.digest.changed, func(a, b *Replica) int { return a.ID.Compare(b.ID) })
	var diff, held []message.DigestEntry
	at := st.time.ClusterTime(now)
	rest := st.digest.changed[:0]
	for i, r := range st.digest.changed {
		d := message.DigestEntry{Replica: r.ID}
		r.inChanged = false
		if i > 0 && st.digest.changed[i-1].ID == r.ID {
			continue // it was released and added again
		}

		// Use the current replica with this ID. One that is released or pruned gets version 0.
		r = st.replicasByID[r.ID]
		if r != nil && !r.Pruned {
			r.Arrivals.Record(r.Version, at)
			d.Version = r.Version
			d.Held = st.IsHeld(now, r)
			if d.Held {
				held = append(held, d)
			}
		}
		diff = append(diff, d)
		if r != nil && r.isWaiting() { // the hold can end by time alone
			r.inChanged = true
			rest = append(rest, r)
		}
	}

	// Only the waiting replicas stay listed for the next call.
	clear(st.digest.changed[len(rest):])
	st.digest.changed = rest
	st.digest.held = held
	st.digest.vector = st.digest.vector.With(diff)
	return st.digest.vector
}

// LastSnapshot returns the latest result of [State.Snapshot], which may be outdated.
func (st *State) LastSnapshot() *vector.Vector { return st.digest.vector }

// HeldEntries returns the entries of the latest snapshot that are marked as held.
func (st *State) HeldEntries() []message.DigestEntry { return st.digest.held }

// markChanged records that the entry of r may differ in the next snapshot.
func (st *State) markChanged(r *Replica) {
	if !r.inChanged {
		r.inChanged, st.digest.changed = true, append(st.digest.changed, r)
	}
}

// WithoutHeld returns own, the latest snapshot, without its Held flags.
func (st *State) WithoutHeld(own *vector.Vector) *vector.Vector {
	held := slices.Clone(st.digest.held)
	for i := range held {
		held[i].Held = false
	}
	return own.With(held)
}

// EntryOf returns this node's digest entry for a replica.
func (st *State) EntryOf(id clock.Replica) message.DigestEntry {
	d := message.DigestEntry{Replica: id}
	if r := st.Lookup(id); r != nil {
		d.Version = r.Version
	}
	return d
}

// A Candidate is a replica of which a peer lacks updates.
type Candidate struct {
	Replica *Replica
	From    clock.Version // the peer's version
}

// MissingFrom returns what a peer with the given vector lacks: for each replica, the updates above
// the peer's version (paper, §3). It skips the replicas that the peer has marked as held.
func (st *State) MissingFrom(now time.Time, theirs *vector.Vector) []Candidate {
	var all []Candidate
	for d, own := range vector.Differences(theirs, st.Snapshot(now)) {
		if !d.Held && d.Version < own.Version {
			all = append(all, Candidate{st.Lookup(d.Replica), d.Version})
		}
	}
	return all
}

// MissingOrHeld is like [State.MissingFrom], but includes the replicas that are marked as held.
func (st *State) MissingOrHeld(now time.Time, theirs *vector.Vector) []Candidate {
	var all []Candidate
	for d, own := range vector.Differences(theirs, st.Snapshot(now)) {
		if d.Version < own.Version {
			all = append(all, Candidate{st.Lookup(d.Replica), d.Version})
		}
	}
	return all
}

// Requested returns the candidates that a PULL names.
func (st *State) Requested(wanted []message.DigestEntry) []Candidate {
	var all []Candidate
	for _, d := range wanted {
		if r := st.Lookup(d.Replica); r != nil && d.Version < r.Version && !r.Pruned {
			all = append(all, Candidate{r, d.Version})
		}
	}
	return all
}

// IsObsolete reports whether a candidate has nothing left to send, because its replica was pruned
// or retracted in the meantime.
func (st *State) IsObsolete(c Candidate) bool {
	return c.Replica.Pruned || st.Lookup(c.Replica.ID) != c.Replica || c.From >= c.Replica.Version
}

// ToPack converts the candidate to the type that package pack uses.
func (c Candidate) ToPack() pack.Candidate {
	r := c.Replica
	return pack.Candidate{
		Replica: r.ID, From: c.From, Version: r.Version, Floor: r.Floor, Log: &r.Log, Arrivals: r.Arrivals,
		SupersededElsewhere: r.supersededElsewhere,
	}
}

// HasDeps reports whether the updates that the peer lacks may depend on another replica.
func (c Candidate) HasDeps() bool { return c.Replica.Log.LastDependent() > c.From }

// A Target is a vector that nodes are to reach. To check a node, it is enough to look at Missing,
// and at the entries in which that node differs from this one. So the check stays cheap however old
// the target is.
type Target struct {
	Want    *vector.Vector
	Missing []message.DigestEntry // the entries of Want that this node did not cover
	era     uint64                // State.Era when the target was made; within an era, this node keeps covering the rest
}

// NewTarget returns a target for the vector v.
func (st *State) NewTarget(now time.Time, v *vector.Vector) *Target {
	t := &Target{Want: v, era: st.Era}
	for d, own := range vector.Differences(v, st.Snapshot(now)) {
		if d.Version > own.Version {
			t.Missing = append(t.Missing, d)
		}
	}
	return t
}

// ReachesTarget reports whether the vector v covers a target, except for pruned replicas.
func (st *State) ReachesTarget(now time.Time, v *vector.Vector, t *Target) bool {
	if t.era != st.Era {
		*t = *st.NewTarget(now, t.Want)
	}
	for _, d := range t.Missing {
		if v.Version(d.Replica) < d.Version && !st.IsPruned(d.Replica) {
			return false
		}
	}
	for d := range vector.Differences(v, st.Snapshot(now)) {
		if d.Version < t.Want.Version(d.Replica) && !st.IsPruned(d.Replica) {
			return false
		}
	}
	return true
}
