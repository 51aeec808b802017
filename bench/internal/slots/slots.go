// Package slots implements the data model of the Scuttlebutt paper, for simulated nodes.
package slots

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Space is the name of the space in which simulated nodes write.
const Space = "slots"

var _ model.Model = (*Model)(nil)

// Model is the data model of section 3 of the paper. Each replica writes only its own keys, and a
// newer write of a key replaces the older one.
type Model struct {
	byKey map[slot]*model.Update
	one   [1]*model.Update // backs Effect.Superseded, to save an allocation
}

// A slot identifies a one-byte key of a replica.
type slot struct {
	owner clock.Replica
	key   byte
}

// New returns an empty model.
func New() *Model { return &Model{byKey: make(map[slot]*model.Update)} }

func slotOf(u *model.Update) slot { return slot{u.Replica, u.Key[0]} }

// Apply implements model.Model.
func (s *Model) Apply(u *model.Update) model.Effect {
	old := s.byKey[slotOf(u)]
	switch {
	case old == nil:
		s.byKey[slotOf(u)] = u
		return model.Effect{}
	case old.Version == u.Version:
		return model.Effect{}
	case old.Version > u.Version:
		return model.Effect{Redundant: true}
	}
	s.byKey[slotOf(u)] = u
	s.one[0] = old
	return model.Effect{Superseded: s.one[:]}
}

// Discard implements model.Model.
func (s *Model) Discard(u *model.Update) {
	if old := s.byKey[slotOf(u)]; old != nil && old.Version == u.Version {
		delete(s.byKey, slotOf(u))
	}
}

// Supersedes implements model.Model.
func (s *Model) Supersedes(a, b *model.Update) bool {
	return slotOf(a) == slotOf(b) && a.Version > b.Version
}
