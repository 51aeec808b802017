package engine

import (
	"sort"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// moveSeats changes which nodes count toward the majority, and tells the peers soon (R16).
func (e *membership) moveSeats(now time.Time, moved []message.Seat) {
	if len(moved) > 0 && !e.cfg.Silent {
		e.takeSeats(moved)
		e.Hurry(now)
	}
}

// pin keeps all known incarnations from vanishing, because a node is declared lost without a majority.
// The other nodes may be alive behind a partition, and hold more of those incarnations.
func (e *membership) pin(now time.Time, node string) {
	seat := e.seats.Of(node)
	latest := uint64(max(e.Time(now).UnixMilli(), 0)) + farthest // a later epoch comes from a wrong clock
	for _, r := range e.order {
		seat.Pinned = max(seat.Pinned, min(r.id.Epoch, latest))
	}
	e.takeSeat(seat)
}

// pinUpstream keeps this cluster from pruning the replicas in a message from an upstream. The upstream
// may hold more of their updates, and would never learn of the pruning. This node still prunes the
// replicas once the upstream's cluster has pruned them.
func (e *membership) pinUpstream(m *Message) {
	for i := range m.Batches {
		if epoch := m.Batches[i].Replica.Epoch; epoch > e.seats.Pinned() {
			e.takeSeat(message.Seat{Node: e.self.Node, Pinned: epoch})
		}
	}
}

// takeSeats merges the seats of a message into this node's.
func (e *membership) takeSeats(all []message.Seat) {
	for _, seat := range all {
		if seat.Node != "" && len(seat.Node) <= MaxName {
			e.takeSeat(seat)
		}
	}
}

func (e *membership) takeSeat(seat message.Seat) {
	pinned := e.seats.Pinned()
	if !e.seats.Take(e.hasher, seat, e.cfg.MaxReplicas) {
		return
	}
	e.journal.seat(seat.Node)
	e.census.Touch(seat.Node)
	if e.seats.IsExcluded(seat.Node) && e.removed[seat.Node] > 0 {
		delete(e.removed, seat.Node) // the seat remembers it from now on
		e.journal.member(seat.Node)
	}
	if e.seats.Pinned() != pinned {
		for _, r := range e.order {
			e.census.Touch(r.id.Node)
		}
	}
}

// lacksSeats reports whether the sender of an ACK has other seats than this node.
func (e *membership) lacksSeats(ack *Message) bool {
	return ack.Format >= FormatJoin && e.seats.Len() > 0 && ack.SeatSum != e.seats.Sum()
}

// addSeats puts as many seats as fit into the FIN that answers an ACK.
func (e *membership) addSeats(fin, ack *Message) {
	if !e.lacksSeats(ack) {
		return
	}
	all := e.seats.Choose(ack.SeatSum == 0, e.cfg.Rand)
	fin.Seats = all[:sort.Search(len(all), func(i int) bool {
		fin.Seats = all[:i+1]
		return !e.hasRoom(fin)
	})]
}
