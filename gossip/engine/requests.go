package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// request is an inquiry of another node that this one has not answered yet.
type request struct {
	from    *peer
	epoch   uint64        // of the life that asks
	at      time.Time     // when the inquiry arrived
	entries []DigestEntry // what this node is asked to have
}

// onInquiry notes an inquiry of a peer, in place of an earlier one.
func (e *confirming) onInquiry(now time.Time, p *peer, m *Message) {
	e.requests = slices.DeleteFunc(e.requests, func(q request) bool { return q.from == p })
	e.requests = append(e.requests, request{p, p.epoch, now, slices.Clone(m.Digest.Entries)})
}

// confirmOthers answers the inquiries about updates that this node has by now. It forgets an inquiry after a
// Timeout: a peer that still waits asks again before that.
func (e *confirming) confirmOthers(now time.Time, out *Output) {
	if len(e.requests) == 0 {
		return
	}
	e.requests = slices.DeleteFunc(e.requests, func(q request) bool {
		p := q.from
		if e.peers[p.name] != p || p.epoch != q.epoch || now.Sub(q.at) >= e.cfg.Timeout {
			return true
		}
		for _, d := range q.entries {
			if seen, _ := e.HasSeen(clock.Dot(d.Entry)); !seen {
				return false
			}
		}
		m := e.message(now, p, Receipt, 0)
		for _, d := range q.entries {
			d.Version = max(d.Version, e.versionOf(d.Replica))
			m.Digest.Entries = append(m.Digest.Entries, d)
		}
		out.Send = append(out.Send, Envelope{To: p.name, Stream: e.links.To(p.name) != nil, Stored: true, Message: m})
		return true
	})
}

// HasSeen reports whether this node's models reflect the update d, or a later update that
// superseded it. If void is true, they never will: as far as this node knows, the incarnation that
// wrote d was retired before that version.
func (e *store) HasSeen(d clock.Dot) (seen, void bool) {
	final, over := e.final(d.Replica)
	void = over && d.Version > final
	r := e.replicas[d.Replica] // not lookup, which only one goroutine may call at a time
	known := void || e.IsVanished(d.Replica) || r != nil && r.version >= d.Version
	return known && (d.Replica == e.self || e.Clean()), void
}

// FindLife returns the replica ID with the given epoch of the node whose name satisfies isNode. It
// returns false if this node has not heard of such a node. It takes time proportional to the number
// of nodes and replicas.
func (e *peering) FindLife(epoch uint64, isNode func(name string) bool) (clock.Replica, bool) {
	for _, r := range e.order {
		if r.id.Epoch == epoch && isNode(r.id.Node) {
			return r.id, true
		}
	}
	for _, p := range e.peerOrder {
		if isNode(p.name) {
			return clock.Replica{Node: p.name, Epoch: epoch}, true
		}
	}
	for _, t := range e.retired.All() {
		if isNode(t.Node) {
			return clock.Replica{Node: t.Node, Epoch: epoch}, true
		}
	}
	return clock.Replica{}, false
}

// Named returns a positive counter that grows whenever this node learns of a new node or
// incarnation. While it is unchanged, repeating a failed [Engine.FindLife] is pointless.
func (e *membership) Named() uint64 { return e.named }

// inquiryMost is the largest number of replicas in an inquiry.
const inquiryMost = 16
