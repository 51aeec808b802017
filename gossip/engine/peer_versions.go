package engine

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/state"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// peerVersions holds the versions that one incarnation of a peer has shown that it has.
type peerVersions struct {
	state    *state.State
	vector   *vector.Vector                  // its latest vector, or nil
	vectorAt clock.Timestamp                 // when it had that vector
	later    map[clock.Replica]clock.Version // higher versions that it has sent or acknowledged
}

func newPeerVersions(st *state.State) *peerVersions {
	return &peerVersions{state: st, later: map[clock.Replica]clock.Version{}}
}

// of returns the version of a replica that the peer is known to have.
func (pv *peerVersions) of(id clock.Replica) clock.Version {
	if pv.vector == nil {
		return pv.later[id]
	}
	return max(pv.later[id], pv.vector.Version(id))
}

// raise records that the peer has a version. It ignores a replica that this node does not know.
func (pv *peerVersions) raise(id clock.Replica, v clock.Version) {
	if r := pv.state.Lookup(id); r != nil {
		pv.later[r.ID] = max(pv.later[r.ID], v)
	}
}

// observeVector records the vector in a SYN or ACK, and reports whether the message shows one.
func (pv *peerVersions) observeVector(p *peer, m *message.Message, theirs *vector.Vector) bool {
	switch x := p.exchanges.outgoing; {
	case m.SaysEqual() && x != nil && x.id == m.Exchange:
		pv.vector = x.ours
	case !m.SaysEqual() && m.Digest.Full:
		pv.vector = theirs
	default:
		return false
	}
	pv.vectorAt = m.HLC

	for id, v := range pv.later { // order: the entries are independent
		if v <= pv.vector.Version(id) || pv.state.Lookup(id) == nil {
			delete(pv.later, id)
		}
	}
	return true
}
