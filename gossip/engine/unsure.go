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
func (e *history) IsUnsure() bool { return e.doubt.unsure }

// becomeUnsure notes a new reason for doubt. Earlier resyncs do not settle it.
func (e *history) becomeUnsure() {
	e.doubt.unsure = true
	e.doubt.count++
	e.survey = survey{}
}

// doubtHoles makes this node unsure because any update that it lacks may be live.
func (e *history) doubtHoles() {
	e.becomeUnsure()
	e.doubt.holes = e.snapshot(e.clocks.looked)
}

// doubtBatch makes this node unsure because the holes of a batch may stand for live updates.
func (e *history) doubtBatch(b *Batch) {
	e.becomeUnsure()
	if e.doubt.holes == nil {
		e.doubt.holes = new(vector.Vector)
	}
	if d := e.entryOf(b.Replica); b.Through > e.doubt.holes.Version(b.Replica) {
		d.Version = b.Through
		e.doubt.holes = e.doubt.holes.With([]DigestEntry{d})
	}
}

// shadow lets u, which is not retained, supersede other updates until this node's doubt ends. Its
// replacement may have a shorter context, and so may not supersede them.
func (e *history) shadow(u *model.Update) {
	if e.doubt.shadows == nil {
		e.doubt.shadows = map[uint64][]*model.Update{}
	}
	key := e.hasher.Key(u.Space, u.Key)
	e.doubt.shadows[key] = append(e.doubt.shadows[key], u)
}

// discardReplaced removes the retained updates that the context of u names. The model has not
// removed them, because it considers u redundant.
func (e *store) discardReplaced(s *space, u *model.Update, out *Output) {
	for id, version := range u.Context.All() {
		r := e.lookup(id)
		if r == nil {
			continue
		}
		if en, ok := r.log.Get(version); ok && en.Update.Space == u.Space && s.model.Supersedes(u, en.Update) {
			e.discard(r, en, out)
		}
	}
}

// isShadowed reports whether a shadow supersedes u, an update of an attached space.
func (e *history) isShadowed(s *space, u *model.Update) bool {
	return e.doubt.shadows != nil && slices.ContainsFunc(e.doubt.shadows[e.hasher.Key(u.Space, u.Key)], func(by *model.Update) bool {
		return by.Space == u.Space && s.model.Supersedes(by, u)
	})
}

// becomeSure ends all doubt.
func (e *history) becomeSure() {
	e.doubt = doubt{count: e.doubt.count}
	if a := &e.accounts; len(a.reopened) > 0 {
		a.reopened, e.journal.reopened = nil, nil
		a.generation++
	}
}

// doubtfulHoles returns the vector up to which open holes must be marked as unsure in messages to p.
func (e *history) doubtfulHoles(p *peer) *vector.Vector {
	// The updates of a vanished replica go on superseding others until they are dropped. An earlier
	// release needs the mark on every hole, because it does not derive doubt from what it lacks.
	if e.IsUnsure() && (len(e.remains) > 0 || p.format < FormatJoin) {
		return e.snapshot(e.clocks.looked)
	}
	return e.doubt.holes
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
func (e *history) markDoubt(m *Message, p *peer) (cut bool) {
	if !hasDoubtfulHole(m, e.doubtfulHoles(p)) {
		return false
	}
	if m.Unsure = e.survey.peers[p] || p.state != PeerAlive; m.Unsure {
		return false
	}
	return pack.CutHoles(m)
}
