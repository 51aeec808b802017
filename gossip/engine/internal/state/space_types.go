package state

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Claim is what a node knows of the type that a space has in the cluster. The node rejects a
// model of another type, and relays the space instead. Refusing only its writes would not be
// enough: the model would also drop the updates that it considers superseded, which deletes them on
// all nodes.
type Claim = record.Claim

// impliedClaim returns the claim of a stored space that has no record of one.
func impliedClaim(modelType string) Claim { return Claim{Type: modelType, IsSure: modelType != ""} }

// SetClaim sets the claim of s, and rejects or reinstates its model accordingly.
func (st *State) SetClaim(s *Space, c Claim, out *[]model.Change) {
	st.recordClaim(s, c)
	switch {
	case s.Model != nil && !s.Accepts(s.Model):
		st.reject(s, out)
	case s.Rejected != nil && s.Accepts(s.Rejected) && !s.staysRejected:
		st.reinstate(s, out)
	}
}

func (st *State) recordClaim(s *Space, c Claim) {
	if s.Claim != c {
		s.Claim = c
		st.journal.attach(s)
	}
}

// Accepts reports whether the claim of s allows the model m.
func (s *Space) Accepts(m model.Model) bool { return !TypesDiffer(s.Claim.Type, TypeOf(m)) }

// TypesDiffer reports whether two types are both known, and differ.
func TypesDiffer(a, b string) bool { return a != "" && b != "" && a != b }

// WantedType returns the type of the model that the program has attached, even if it is rejected.
func (s *Space) WantedType() string {
	if s.Rejected != nil {
		return TypeOf(s.Rejected)
	}
	return TypeOf(s.AnyModel())
}

// reject empties the model of s, and sets it aside.
func (st *State) reject(s *Space, out *[]model.Change) {
	st.finishExpiry(s, out)
	m, limits := s.Model, s.Limits
	hidden := Space{ExpiredThrough: s.ExpiredThrough}
	for _, u := range NewestFirst(st.Detach(s.Name)) {
		m.Discard(u)
		hidden.emitChange(nil, []*model.Update{u}, out)
	}
	s.Rejected = m
	s.staysRejected = hidden.ExpiredThrough != 0
	s.Limits = limits
	s.ModelType = ""

	// The model may have dropped live updates, so their absence must not count as a delete.
	if s.Updates > 0 {
		for _, r := range st.Replicas {
			st.journal.touch(r)
			st.setAccounted(r, 0)
		}
		st.exempt(st.hasher.Key(s.Name, nil)) // so that the survey waits for a majority
		st.suspectAllHoles()
	}
}

// reinstate attaches the rejected model of s.
func (st *State) reinstate(s *Space, out *[]model.Change) {
	m := s.Rejected
	s.Rejected = nil
	st.Attach(s.Name, m, func(work func()) { work() })
	for u := range st.updatesIn(s) {
		s.emitChange(u, nil, out)
	}
}

// NewestFirst returns updates in the order in which a model can discard them: an update may depend
// on older ones.
func NewestFirst(all iter.Seq[*model.Update]) []*model.Update {
	return slices.SortedFunc(all, func(a, b *model.Update) int {
		return -cmp.Or(cmp.Compare(a.Time, b.Time), a.Dot.Compare(b.Dot))
	})
}

// ConfirmType records that this node has written to s, which makes the type of its model final.
func (st *State) ConfirmType(s *Space) {
	if s.Claim.IsSure {
		return
	}
	if t := TypeOf(s.Model); t != "" {
		st.recordClaim(s, Claim{Type: t, IsSure: true})
	}
}

// CountTypeAnswer records that a peer has listed the types of its spaces.
func (st *State) CountTypeAnswer() {
	for _, s := range st.Spaces {
		s.TypeAnswers++
	}
}

// noteFilled records that s, which was empty, has an update.
func (st *State) noteFilled(s *Space) {
	s.FilledAt = st.time.LastRead
	s.TypeAnswers = 0
	st.filledAt = s.FilledAt
}

// FilledAt returns the latest [Space.FilledAt].
func (st *State) FilledAt() time.Time { return st.filledAt }

// reviewClaim ends the claim of s if the values that it describes are gone. An attached model keeps
// the claim for its own type, and a rejected one stays rejected until the caller decides otherwise.
func (st *State) reviewClaim(s *Space) {
	c := s.Claim
	switch {
	case s.LiveKeys() > 0:
		c.IsAwaited = false
	case c.IsAwaited, s.AnyModel() != nil:
	case s.Rejected != nil:
		c.IsSure = false
	default:
		c = Claim{}
	}
	st.recordClaim(s, c)
}
