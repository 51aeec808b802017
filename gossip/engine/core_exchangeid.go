package engine

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
)

// firstExchange returns the ID that precedes a node's first exchange. It makes a clash with the IDs
// of a peer or an earlier incarnation unlikely, even if all nodes use the same seed. Two exchanges
// with one ID between the same nodes would be confused.
//
// The top byte must stay 0, because it is reserved for announcing a newer wire version.
func firstExchange(random uint64, h *updates.Hasher, self clock.Replica) uint64 {
	random ^= h.Member(clock.Dot{Replica: self}, 0).Lo
	return random >> 16
}

// idSkip decides whether the next exchange with a peer skips IDs. Peers answer only increasing IDs.
// If a peer has ignored the last SYN, this node's machine may have been restored from a memory
// snapshot, and may have used the next IDs already.
type idSkip struct {
	isDue bool // the peer did not answer this node's last SYN, but has sent something since
}

// onTimeout records that a SYN was not answered, and whether the peer was heard after it.
func (s *idSkip) onTimeout(wasHeard bool) { s.isDue = wasHeard }

// nextExchange returns the ID for an exchange with the peer, given the last one with any peer.
func (s *idSkip) nextExchange(last uint64) uint64 {
	if !s.isDue {
		return last + 1
	}
	s.isDue = false
	return last + 1<<24
}
