package engine

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// intactWriters tracks the nodes whose writes a dirty node can still acknowledge. A node that was clean had each
// update up to its vector, or one that superseded it. That stays true of a writer until the node applies a hole in
// that writer's updates, or drops an update without a replacement. So the holes of one writer, which last as long as
// its backlog, don't block the confirmations of the others.
//
// The zero value has no intact writers. A state that is loaded from a store starts with it.
type intactWriters struct {
	valid      bool            // only holes have made the node dirty since it was last clean
	except     map[string]bool // the writers that have such holes
	retiredSum uint64          // state.retired.Sum() when the node was last clean
}

// Reflects is like [Engine.HasSeen], but also reports d as seen on a dirty node that is sure to have each update
// of d's node that its vector covers, or one that superseded it. It is safe for concurrent readers.
func (e *Engine) Reflects(d clock.Dot) (seen, void bool) {
	st := &e.state
	seen, void = st.hasSeen(d)
	if seen || void || !st.isIntact(d.Replica.Node) {
		return seen, void
	}
	if st.isPruned(d.Replica) {
		return true, false
	}
	r := st.replicas[d.Replica] // lookup is not safe for concurrent readers
	return r != nil && r.version >= d.Version, false
}

func (st *state) isIntact(node string) bool {
	mayBeNewlyPruned := st.retired.Of(node) != nil && st.retired.Sum() != st.intact.retiredSum
	return st.intact.valid && !st.intact.except[node] && !st.needsResync() && !mayBeNewlyPruned
}

// markAllIntact records that the node is clean.
func (st *state) markAllIntact() {
	st.intact = intactWriters{valid: true, retiredSum: st.retired.Sum()}
}

// forgetIntact leaves no writer intact until the node is clean again.
func (st *state) forgetIntact() { st.intact = intactWriters{} }

// reviewIntact records that the holes of b, a batch of m, are being applied. Even a closed hole counts, because
// the update that closes it may be a hole here. Only a live message names the writers of those updates.
func (st *state) reviewIntact(m *Message, b *Batch) {
	mayBeHole := func(d DigestEntry) bool { return !st.isIntact(d.Replica.Node) }
	if m.Kind == Live && b.Closed && !slices.ContainsFunc(m.Digest.Entries, mayBeHole) {
		return
	}
	if st.intact.except == nil {
		st.intact.except = map[string]bool{}
	}
	st.intact.except[b.Replica.Node] = true
}
