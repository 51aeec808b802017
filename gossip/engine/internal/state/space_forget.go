package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bookkeeping"
)

// HasModel reports whether the program has attached a model to s, even one that is incomplete or
// rejected.
func (s *Space) HasModel() bool { return s.AnyModel() != nil || s.Rejected != nil }

// IsUnused reports whether s has neither a model nor an update. Tombstones are updates.
func (s *Space) IsUnused() bool { return s.Updates == 0 && !s.HasModel() }

// ForgetUnusedSpaces removes the unused spaces, as if this node had never heard of them. No delete
// is lost, because the accounted vector records the collected ones for all spaces. The caller must
// not add updates through an earlier pointer to such a space.
func (st *State) ForgetUnusedSpaces() {
	st.lastSpace = nil
	st.Spaces = slices.DeleteFunc(st.Spaces, func(s *Space) bool {
		st.reviewClaim(s)
		if s.Updates == 0 {
			s.FilledAt = time.Time{}
		}
		if !s.IsUnused() || s.Claim.IsAwaited || st.isFrozen(s) {
			return false
		}

		if !isPresenceType(cmp.Or(s.ModelType, s.otherType)) && !bookkeeping.IsSpace(s.Name) {
			st.knowsOfData = true // a handoff must still pass on its collected deletes
		}
		if s.ModelType != "" || s.hadModel {
			// The name may return with another type, or with updates that no model has seen.
			s.ModelType = ""
			s.hadModel = false
			st.journal.attach(s)
		}
		delete(st.spacesByName, s.Name)
		st.forgottenSpaces++
		return true
	})
}

// ForgottenSpaces returns the number of spaces that [State.ForgetUnusedSpaces] has removed.
func (st *State) ForgottenSpaces() int { return st.forgottenSpaces }
