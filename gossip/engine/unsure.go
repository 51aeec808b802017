package engine

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// doubt is the state of an unsure node: one that may retain a dead update, or lack a live one, in a
// way that its horizon does not show (R9).
type doubt struct {
	unsure bool
	count  uint64         // grows with each new reason; a resync settles only those from before it compared
	holes  *vector.Vector // an open hole up to here may stand for a live update; nil: none may

	// shadows are updates that were replaced before everything that they supersede had arrived,
	// by the hash of their space and key.
	shadows map[uint64][]*model.Update
}

// IsUnsure reports whether this node needs a resync because it may retain a dead update or lack a
// live one (R9). Such a node is not clean, even if its vector has reached its horizon.
func (e *Engine) IsUnsure() bool { return e.state.needsResync() }

func (st *state) needsResync() bool { return st.doubt.unsure }

// becomeUnsure notes a new reason for doubt. Earlier resyncs do not settle it.
func (st *state) becomeUnsure() {
	st.doubt.unsure = true
	st.doubt.count++
	st.survey = survey{}
}

// doubtHoles makes this node unsure because any update that it lacks may be live.
func (st *state) doubtHoles() {
	st.becomeUnsure()
	st.doubt.holes = st.snapshot(st.clocks.looked)
}

// doubtBatch makes this node unsure because the holes of a batch may stand for live updates.
func (st *state) doubtBatch(b *Batch) {
	st.becomeUnsure()
	if st.doubt.holes == nil {
		st.doubt.holes = new(vector.Vector)
	}
	if d := st.entryOf(b.Replica); b.Through > st.doubt.holes.Version(b.Replica) {
		d.Version = b.Through
		st.doubt.holes = st.doubt.holes.With([]DigestEntry{d})
	}
}

// shadow lets u, which is not retained, supersede other updates until this node's doubt ends. Its
// replacement may have a shorter context, and so may not supersede them.
func (st *state) shadow(u *model.Update) {
	if st.doubt.shadows == nil {
		st.doubt.shadows = map[uint64][]*model.Update{}
	}
	key := st.hasher.Key(u.Space, u.Key)
	st.doubt.shadows[key] = append(st.doubt.shadows[key], u)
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
	return st.doubt.shadows != nil && slices.ContainsFunc(st.doubt.shadows[st.hasher.Key(u.Space, u.Key)], func(by *model.Update) bool {
		return by.Space == u.Space && s.model.Supersedes(by, u)
	})
}

// becomeSure ends all doubt.
func (st *state) becomeSure() {
	st.doubt = doubt{count: st.doubt.count}
	if a := &st.accounts; len(a.reopened) > 0 {
		a.reopened, st.journal.reopened = nil, nil
		a.generation++
	}
}

// doubtfulHoles returns the vector up to which open holes must be marked as unsure in messages to p.
func (rc *recovery) doubtfulHoles(p *peer) *vector.Vector {
	// The updates of a vanished replica go on superseding others until they are dropped. An earlier
	// release needs the mark on every hole, because it does not derive doubt from what it lacks.
	if rc.state.needsResync() && (len(rc.state.remains) > 0 || p.format < FormatJoin) {
		return rc.state.snapshot(rc.clocks.looked)
	}
	return rc.state.doubt.holes
}

// hasDoubtfulHole reports whether a message has an open hole within a vector.
func hasDoubtfulHole(m *Message, holes *vector.Vector) bool {
	return holes != nil && slices.ContainsFunc(m.Batches, func(b Batch) bool {
		return !b.Closed && b.From < holes.Version(b.Replica) && pack.HasHole(&b, b.From, b.Through)
	})
}

// markDoubt marks a packed message to p as unsure if it has a doubtful hole, which makes p unsure too.
// A resync with p may settle the doubt, so until one has ended, the batches are cut short instead.
// It reports whether they were.
func (rc *recovery) markDoubt(m *Message, p *peer) (cut bool) {
	if !hasDoubtfulHole(m, rc.doubtfulHoles(p)) {
		return false
	}
	if m.Unsure = rc.state.survey.peers[p.name] || p.state != PeerAlive; m.Unsure {
		return false
	}
	return pack.CutHoles(m)
}
