package engine

import (
	"sort"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// changeSeats changes which nodes count toward the majority, and tells the peers soon (R16).
func (e *Engine) changeSeats(now time.Time, moved []message.Seat) {
	if len(moved) > 0 && !e.cfg.Silent {
		e.roster.mergeSeats(moved)
		e.Hurry(now)
	}
}

// pin keeps all known incarnations from vanishing, because a node is declared lost without a majority.
// The other nodes may be alive behind a partition, and hold more of those incarnations.
func (ro *roster) pin(now time.Time, node string) {
	seat := ro.seats.Of(node)
	latest := uint64(max(ro.time.clusterTime(now).UnixMilli(), 0)) + maxEpochJitter // a later epoch comes from a wrong clock
	for _, r := range ro.state.order {
		seat.Pinned = max(seat.Pinned, min(r.id.Epoch, latest))
	}
	ro.mergeSeat(seat)
}

// pinUpstream keeps this cluster from pruning the replicas in a message from an upstream. The upstream
// may hold more of their updates, and would never learn of the pruning. This node still prunes the
// replicas once the upstream's cluster has pruned them.
func (ro *roster) pinUpstream(m *Message) {
	for i := range m.Batches {
		if epoch := m.Batches[i].Replica.Epoch; epoch > ro.seats.Pinned() {
			ro.mergeSeat(message.Seat{Node: ro.state.self.Node, Pinned: epoch})
		}
	}
}

// mergeSeats merges the seats of a message into this node's.
func (ro *roster) mergeSeats(all []message.Seat) {
	for _, seat := range all {
		if seat.Node != "" && len(seat.Node) <= MaxName {
			ro.mergeSeat(seat)
		}
	}
}

func (ro *roster) mergeSeat(seat message.Seat) {
	pinned := ro.seats.Pinned()
	if !ro.seats.Take(ro.hasher, seat, ro.cfg.MaxReplicas) {
		return
	}
	ro.state.journal.seat(seat.Node)
	ro.state.census.Touch(seat.Node)
	if ro.seats.IsExcluded(seat.Node) && ro.former[seat.Node] > 0 {
		delete(ro.former, seat.Node) // the seat remembers it from now on
		ro.state.journal.member(seat.Node)
	}
	if ro.seats.Pinned() != pinned {
		for _, r := range ro.state.order {
			ro.state.census.Touch(r.id.Node)
		}
	}
}

// seatsDiffer reports whether the sender of an ACK has other seats than this node.
func (ro *roster) seatsDiffer(ack *Message) bool {
	return ack.Format >= FormatJoin && ro.seats.Len() > 0 && ack.SeatSum != ro.seats.Sum()
}

// addSeats puts as many seats as fit into the FIN that answers an ACK.
func (e *Engine) addSeats(fin, ack *Message) {
	if !e.roster.seatsDiffer(ack) {
		return
	}
	all := e.roster.seats.Choose(ack.SeatSum == 0, e.cfg.Rand)
	fin.Seats = all[:sort.Search(len(all), func(i int) bool {
		fin.Seats = all[:i+1]
		return !e.packer.hasRoom(fin)
	})]
}
