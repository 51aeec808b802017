package engine

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// resyncNeed is the state of an unsure node: one that may retain a dead update, or lack a live one, in a
// way that its horizon does not show (R9).
type resyncNeed struct {
	needed       bool
	reasons      uint64         // grows with each new reason; a resync settles only those from before it compared
	suspectHoles *vector.Vector // an open hole up to here may stand for a live update; nil: none may

	// shadows are updates that were replaced before everything that they supersede had arrived,
	// by the hash of their space and key.
	shadows map[uint64][]*model.Update
}

// IsUnsure reports whether this node needs a resync because it may retain a dead update or lack a
// live one (R9). Such a node is not clean, even if its vector has reached its horizon.
func (e *Engine) IsUnsure() bool { return e.state.needsResync() }

func (st *state) needsResync() bool { return st.need.needed }

// requireResync notes a new reason for doubt. Earlier resyncs do not settle it.
func (st *state) requireResync() {
	st.need.needed = true
	st.need.reasons++
	st.survey = survey{}
}

// suspectAllHoles makes this node unsure because any update that it lacks may be live.
func (st *state) suspectAllHoles() {
	st.requireResync()
	st.need.suspectHoles = st.snapshot(st.time.lastRead)
}

// suspectBatch makes this node unsure because the holes of a batch may stand for live updates.
func (st *state) suspectBatch(b *Batch) {
	st.requireResync()
	if st.need.suspectHoles == nil {
		st.need.suspectHoles = new(vector.Vector)
	}
	if d := st.entryOf(b.Replica); b.Through > st.need.suspectHoles.Version(b.Replica) {
		d.Version = b.Through
		st.need.suspectHoles = st.need.suspectHoles.With([]DigestEntry{d})
	}
}

// shadow lets u, which is not retained, supersede other updates until this node's doubt ends. Its
// replacement may have a shorter context, and so may not supersede them.
func (st *state) shadow(u *model.Update) {
	if st.need.shadows == nil {
		st.need.shadows = map[uint64][]*model.Update{}
	}
	key := st.hasher.Key(u.Space, u.Key)
	st.need.shadows[key] = append(st.need.shadows[key], u)
}

// discardReplaced removes the retained updates that the context of u names. The model has not
// removed them, because it considers u redundant.
func (st *state) discardReplaced(s *space, u *model.Update, out *Output) {
	for id, version := range u.Context.All() {
		r := st.lookup(id)
		if r == nil {
			continue
		}
		if en, ok := r.log.Get(version); ok && en.Update.Space == u.Space && s.model.Supersedes(u, en.Update) {
			st.discard(r, en, out)
		}
	}
}

// isShadowed reports whether a shadow supersedes u, an update of an attached space.
func (st *state) isShadowed(s *space, u *model.Update) bool {
	return st.need.shadows != nil && slices.ContainsFunc(st.need.shadows[st.hasher.Key(u.Space, u.Key)], func(by *model.Update) bool {
		return by.Space == u.Space && s.model.Supersedes(by, u)
	})
}

// clearResyncNeed ends all doubt.
func (st *state) clearResyncNeed() {
	st.need = resyncNeed{reasons: st.need.reasons}
	if a := &st.accounting; len(a.exempt) > 0 {
		a.exempt, st.journal.exempted = nil, nil
		a.generation++
	}
}

// suspectHolesFor returns the vector up to which open holes must be marked as unsure in messages to p.
func (rc *recovery) suspectHolesFor(p *peer) *vector.Vector {
	// The updates of a vanished replica go on superseding others until they are dropped. An earlier
	// release needs the mark on every hole, because it does not derive doubt from what it lacks.
	if rc.state.needsResync() && (len(rc.state.pruned) > 0 || p.format < FormatJoin) {
		return rc.state.snapshot(rc.time.lastRead)
	}
	return rc.state.need.suspectHoles
}

// hasSuspectHole reports whether a message has an open hole within a vector.
func hasSuspectHole(m *Message, holes *vector.Vector) bool {
	return holes != nil && slices.ContainsFunc(m.Batches, func(b Batch) bool {
		return !b.Closed && b.From < holes.Version(b.Replica) && pack.HasHole(&b, b.From, b.Through)
	})
}

// markSuspectHoles marks a packed message to p as unsure if it has a doubtful hole, which makes p unsure too.
// A resync with p may settle the doubt, so until one has ended, the batches are cut short instead.
// It reports whether they were.
func (rc *recovery) markSuspectHoles(m *Message, p *peer) (cut bool) {
	if !hasSuspectHole(m, rc.suspectHolesFor(p)) {
		return false
	}
	if m.Unsure = rc.state.survey.peers[p.name] || p.state != PeerAlive; m.Unsure {
		return false
	}
	return pack.CutHoles(m)
}
