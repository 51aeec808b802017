package members

import (
	"container/list"
	"math/rand"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A phase says in which electorates a node counts. While any node is leaving or returning, the old
// and the new electorate differ, and a majority is needed in both, as in joint consensus.
type phase uint8

const (
	voter     phase = iota // both
	leaving                // the old one
	excluded               // neither
	returning              // the new one
	phases
)

// electorates returns 1 for each electorate, old and new, in which a node of this phase counts.
func (p phase) electorates() [2]int {
	return [2]int{oneIf(p == voter || p == leaving), oneIf(p == voter || p == returning)}
}

// seatsPerMessage is the number of recently changed seats that a message usually carries.
const seatsPerMessage = 32

// Seats holds the seats of all nodes that have one. The zero value is empty.
type Seats struct {
	slots  map[string]*seatSlot
	sum    uint64
	pinned uint64
	recent recencyList[seatSlot]
}

type seatSlot struct {
	message.Seat
	element *list.Element // in Seats.recent
}

// Len returns the number of seats.
func (s *Seats) Len() int { return len(s.slots) }

// Sum returns a hash of all seats, which is 0 if there are none.
func (s *Seats) Sum() uint64 { return s.sum }

// Stamp returns the hash of all seats for a report. It is never 0, which stands for an earlier release.
func (s *Seats) Stamp() uint64 { return s.sum | 1 }

// Pinned returns the highest epoch that must not be pruned.
func (s *Seats) Pinned() uint64 { return s.pinned }

// Of returns the seat of a node. A node without one is a voter.
func (s *Seats) Of(node string) message.Seat {
	if slot := s.slots[node]; slot != nil {
		return slot.Seat
	}
	return message.Seat{Node: node}
}

// advanced returns the seat of a node, advanced by the given number of phases.
func (s *Seats) advanced(node string, turns uint64) message.Seat {
	seat := s.Of(node)
	seat.Turn += turns
	return seat
}

func (s *Seats) phaseOf(node string) phase { return phase(s.Of(node).Turn % uint64(phases)) }

// IsExcluded reports whether a node does not count toward the majority.
func (s *Seats) IsExcluded(node string) bool { return s.phaseOf(node) == excluded }

// All returns all seats, sorted by node.
func (s *Seats) All() []message.Seat {
	all := s.latest(s.Len())
	slices.SortFunc(all, func(a, b message.Seat) int { return strings.Compare(a.Node, b.Node) })
	return all
}

func (s *Seats) latest(n int) (all []message.Seat) {
	for _, slot := range s.recent.latest(n) {
		all = append(all, slot.Seat)
	}
	return all
}

// Merge merges a seat, and reports whether anything changed. It ignores a new node if there are
// already limit seats.
func (s *Seats) Merge(h *updates.Hasher, t message.Seat, limit int) bool {
	before, slot := s.Of(t.Node), s.slots[t.Node]
	t.Turn, t.Failed, t.Pinned = max(t.Turn, before.Turn), max(t.Failed, before.Failed), max(t.Pinned, before.Pinned)
	switch {
	case t == before, slot == nil && s.Len() >= limit:
		return false
	case slot != nil:
		s.sum -= hashOfSeat(h, before)
	case s.slots == nil:
		s.slots = map[string]*seatSlot{}
		fallthrough
	default:
		slot = new(seatSlot)
		s.slots[t.Node] = slot
	}
	slot.Seat, slot.element = t, s.recent.touch(slot, slot.element)
	s.sum += hashOfSeat(h, t)
	s.pinned = max(s.pinned, t.Pinned)
	return true
}

func hashOfSeat(h *updates.Hasher, t message.Seat) uint64 {
	return h.Member(clock.Dot{Replica: clock.Replica{Node: t.Node, Epoch: t.Pinned}, Version: clock.Version(t.Failed)}, t.Turn).Lo
}

// Choose returns seats for a peer whose seats differ. Usually these are the most recently changed
// ones. Sometimes, and whenever the peer has none, they are all seats in random order.
func (s *Seats) Choose(peerHasNone bool, rng *rand.Rand) []message.Seat {
	if !peerHasNone && rng.Intn(4) > 0 {
		return s.latest(seatsPerMessage)
	}
	all := s.latest(s.Len())
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}
