package engine

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// accounting is the evidence by which a node tells a dead update from one that it merely lacks.
// Its main part, the accounted vector A, is in replica.accounted. See gossip/docs/repair.md.
type accounting struct {
	pending []*replica // replicas whose A may be below V

	// exempt holds the hashes of the keys and dots to which A does not apply, because an update
	// was withdrawn there. It is empty unless the node is unsure.
	exempt map[uint64]bool
	// declaredDead holds the dots above A that a peer has declared dead.
	declaredDead map[clock.Dot]bool
	// generation grows each time reopened is emptied, so that a store can empty it too.
	generation uint64
}

// isDead reports whether this node can prove that an update of r is dead. key is the hash of the
// update's space and key.
func (st *state) isDead(r *replica, version clock.Version, key uint64) bool {
	dot := clock.Dot{Replica: r.id, Version: version}
	switch a := &st.accounting; {
	case !st.collecting || st.cfg.Unsafe.Unaccounted:
		return false // without collection, only a retained update can supersede it, and the model knows
	case r.pruned || r.log.Has(version):
		return false
	case a.declaredDead[dot]:
		return true
	default:
		return version <= r.accounted && !a.exempt[key] && !a.exempt[st.hashOfDot(dot)]
	}
}

func (st *state) hashOfDot(d clock.Dot) uint64 { return st.hasher.Member(d, 0).Lo }

// advanceAccounted advances A to V if this node is clean. It must not be called while a message is
// partly applied.
func (st *state) advanceAccounted() {
	if !st.isClean() {
		return
	}
	a := &st.accounting
	for _, r := range a.pending {
		if r.unaccounted = false; r.accounted < r.version {
			st.journal.touch(r)
			r.accounted = r.version
		}
	}
	clear(a.pending)
	a.pending, a.declaredDead, st.survey = a.pending[:0], nil, survey{}
}

// setAccounted sets A of a replica, which is never above V.
func (st *state) setAccounted(r *replica, version clock.Version) {
	if r.accounted = min(version, r.version); r.accounted < r.version && !r.unaccounted {
		r.unaccounted, st.accounting.pending = true, append(st.accounting.pending, r)
	}
}

// adoptAccounted raises A to the vector of a clean peer whose state this node has joined.
func (st *state) adoptAccounted(theirs []DigestEntry) {
	for _, d := range theirs {
		if r := st.lookup(d.Replica); r != nil && d.Version > r.accounted {
			st.journal.touch(r)
			st.setAccounted(r, d.Version)
		}
	}
}

// markDead remembers that a peer has declared an update of r dead.
func (st *state) markDead(r *replica, version clock.Version) {
	if st.accounting.declaredDead == nil {
		st.accounting.declaredDead = map[clock.Dot]bool{}
	}
	st.accounting.declaredDead[clock.Dot{Replica: r.id, Version: version}] = true
}

// exempt exempts a key or a dot, given by its hash, from A.
func (st *state) exempt(hash uint64) {
	a := &st.accounting
	if a.exempt[hash] || st.cfg.Unsafe.NoReopen {
		return
	}
	if a.exempt == nil {
		a.exempt = map[uint64]bool{}
	}
	a.exempt[hash] = true
	st.journal.exempt(hash)
}

// withdraw removes an update that nothing has superseded. The updates that it had superseded are
// live again, so this node must get them back from its peers.
func (st *state) withdraw(r *replica, en updates.Entry, out *Output) {
	st.exempt(st.hasher.Key(en.Update.Space, en.Update.Key))
	st.discard(r, en, out)
	st.suspectAllHoles()
}

// isExplained reports whether a join with a clean peer that has this vector would leave no doubt
// about any update that this node lacks. That is so if each hole is covered by the peer's vector,
// is below A, or has a known superseder.
func (st *state) isExplained(theirs *vector.Vector) bool {
	for _, r := range st.order {
		if r.id == st.self || r.pruned {
			continue
		}
		from := min(theirs.Version(r.id), r.version)
		if len(st.accounting.exempt) == 0 {
			from = max(from, r.accounted)
		}
		holes := uint64(r.version-from) - uint64(r.log.CountAfter(from))
		if holes > pack.MaxHoles {
			return false
		}
		for v := from + 1; holes > 0; v++ {
			if r.log.Has(v) {
				continue
			}
			if _, _, ok := r.successor(st.era, v); !ok {
				return false
			}
			holes--
		}
	}
	return true
}
