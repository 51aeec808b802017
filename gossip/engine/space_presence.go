package engine

import (
	"cmp"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bookkeeping"
)

// PresenceSpaces returns the spaces that are known to hold a [model.Presence] or [model.PresenceMap], on this
// node or a peer. Their values end with their processes, so no handoff can save them. The result all reports
// whether this node knows of no other space, apart from the library's bookkeeping. Even an empty
// space may have collected deletes to hand off.
func (e *Engine) PresenceSpaces() (names []string, all bool) {
	all = !e.state.peersHaveData
	for _, s := range e.state.spaceOrder {
		if isPresenceType(cmp.Or(s.modelType, s.peerType)) {
			names = append(names, s.name)
		} else if !bookkeeping.IsSpace(s.name) {
			all = false
		}
	}
	return names, all
}

func isPresenceType(modelType string) bool {
	return modelType == "presence" || modelType == "presencemap"
}

// notePeerType records the type of a peer's model. The space s is nil if this node does not know it.
func (st *state) notePeerType(s *space, h *SpaceHash) {
	if h.Relayed {
		return
	}
	if !isPresenceType(h.Type) && !bookkeeping.IsSpace(h.Space) {
		st.peersHaveData = true
	}
	if s != nil && s.model == nil {
		s.peerType = h.Type
	}
}
