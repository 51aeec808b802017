package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// answerAckRequests answers the ack requests whose writes this node has by now.
func (e *Engine) answerAckRequests(now time.Time, out *Output) {
	seen := func(d clock.Dot) bool {
		seen, _ := e.HasSeen(d)
		return seen
	}
	for _, q := range e.ackRequests.Ready(now, seen) {
		m := e.newMessage(now, e.peers.byName[q.From], Receipt, 0)
		for _, d := range q.Writes {
			d.Version = max(d.Version, e.state.versionOf(d.Replica))
			m.Digest.Entries = append(m.Digest.Entries, d)
		}
		out.Send = append(out.Send, Envelope{To: q.From, Stream: e.broadcast.links.To(q.From) != nil, Stored: true, Message: m})
	}
}

// HasSeen reports whether this node's models reflect the update d, or a later update that
// superseded it. If void is true, they never will: as far as this node knows, the incarnation that
// wrote d was retired before that version.
func (e *Engine) HasSeen(d clock.Dot) (seen, void bool) { return e.state.hasSeen(d) }

func (st *state) hasSeen(d clock.Dot) (seen, void bool) {
	final, retired := st.final(d.Replica)
	void = retired && d.Version > final
	r := st.replicas[d.Replica] // not lookup, which only one goroutine may call at a time
	known := void || st.isPruned(d.Replica) || r != nil && r.version >= d.Version
	return known && (d.Replica == st.self || st.isClean()), void
}

// FindLife returns the replica ID with the given epoch of the node whose name satisfies isNode. It
// returns false if this node has not heard of such a node. It takes time proportional to the number
// of nodes and replicas.
func (e *Engine) FindLife(epoch uint64, isNode func(name string) bool) (clock.Replica, bool) {
	for _, r := range e.state.order {
		if r.id.Epoch == epoch && isNode(r.id.Node) {
			return r.id, true
		}
	}
	for _, p := range e.peers.all {
		if isNode(p.name) {
			return clock.Replica{Node: p.name, Epoch: epoch}, true
		}
	}
	for _, t := range e.state.retired.All() {
		if isNode(t.Node) {
			return clock.Replica{Node: t.Node, Epoch: epoch}, true
		}
	}
	return clock.Replica{}, false
}

// Named returns a positive counter that grows whenever this node learns of a new node or
// incarnation. While it is unchanged, repeating a failed [Engine.FindLife] is pointless.
func (e *Engine) Named() uint64 { return e.state.namesSeen }

// maxAckRequestEntries is the largest number of replicas in an inquiry.
const maxAckRequestEntries = 16
