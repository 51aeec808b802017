package engine

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/state"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// HasSeen reports whether this node's models reflect the update d, or a later update that
// superseded it. If void is true, there is no reason to wait: the incarnation that wrote d has ended,
// and is not known to have reached that version. Before acknowledging d, also check [Engine.IsInDoubt].
func (e *Engine) HasSeen(d clock.Dot) (seen, void bool) { return e.state.HasSeen(d) }

// Reflects is like [Engine.HasSeen], but also reports d as seen on a dirty node that is sure to have each update
// of d's node that its vector covers, or one that superseded it. It is safe for concurrent readers.
func (e *Engine) Reflects(d clock.Dot) (seen, void bool) { return e.state.Reflects(d) }

// IsInDoubt reports whether this node may lack both an update of d's replica up to d and the update that
// superseded it, even if [Engine.HasSeen] reports d as seen. It is safe for concurrent readers.
//
// A version beyond the doubted range shows that its writer is still running. It is in doubt only
// while the writer may be a creditor, a live peer is sure to deliver an awaited update, or this
// node is in debt and the writer is not a live peer. Otherwise, one lost update would block all of
// that writer's future calls.
func (e *Engine) IsInDoubt(d clock.Dot) bool {
	doubts := e.state.Doubts()
	if doubts == nil {
		return false
	}

	// A writer that has restarted from its disk can repay the debt for its earlier incarnations.
	isCovered := func(rng message.Range) bool {
		if rng.Replica == d.Replica {
			return d.Version > rng.From
		}
		return rng.Replica.Node == d.Replica.Node && rng.Replica.Epoch < d.Replica.Epoch
	}
	if e.recovery.mayRepayOwn(d.Replica.Node) && slices.ContainsFunc(doubts.Ranges, isCovered) {
		return true
	}

	rng, ok := state.DoubtedRange(doubts, d.Replica)
	if !ok || d.Version <= rng.From {
		return false
	}
	isComing := func(x clock.Entry) bool {
		return e.isLatestOfPeer(x.Replica) && e.peers.byName[x.Replica.Node].state == PeerAlive &&
			x.Version != state.NeverReached && !e.state.HasReached(x)
	}
	return d.Version <= rng.Through || slices.ContainsFunc(doubts.Awaited, isComing)
}

// IsWrittenOff reports whether d is in a debt that no node is expected to repay, so that there is
// no reason to wait for it. It is safe for concurrent readers.
func (e *Engine) IsWrittenOff(d clock.Dot) bool {
	rng, ok := state.DoubtedRange(e.state.Doubts(), d.Replica)
	if !ok || d.Version <= rng.From || d.Version > rng.Through || !e.state.HasWrittenOff() {
		return false
	}
	p := e.peers.byName[d.Replica.Node]
	return p == nil || !e.recovery.mayBeCreditor(p)
}

// isLatestOfPeer reports whether a replica is a peer's incarnation that is not known to have ended.
func (e *Engine) isLatestOfPeer(id clock.Replica) bool {
	p := e.peers.byName[id.Node]
	return p != nil && p.epoch == id.Epoch && !e.state.HasEnded(p.incarnation())
}
