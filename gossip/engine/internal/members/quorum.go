package members

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// HasMajority reports whether the members are a majority of both electorates (R16). An electorate is
// empty if all of its nodes have left.
func (v View) HasMajority() bool { return v.census.Minority || v.isMajorityOf(0) && v.isMajorityOf(1) }

func (v View) isMajorityOf(electorate int) bool {
	voters := v.tally.voters[electorate]
	return voters == 0 || 2*v.tally.votes[electorate] > voters
}

// AgreesOnSeats reports whether all reported seats match this node's.
func (v View) AgreesOnSeats() bool { return v.tally.seats.allEqual(v.census.Seats.Stamp()) }

// WantsSeatChange reports whether the members should write reports so that a seat can change.
func (v View) WantsSeatChange() bool {
	return v.Has(failed|returned|changing) && v.HasMajority() && !v.Has(legacy)
}

// BeginSeatChanges returns the seats that begin to change: failed voters start to leave, and
// excluded members start to return. Only a majority begins a change, and only after the previous
// one has ended. A voter that membership has never reported may just be starting, so it leaves only
// if all members miss it.
func (v View) BeginSeatChanges(now clock.Timestamp) (changed []message.Seat) {
	if v.Has(changing|legacy) || !v.HasMajority() {
		return nil
	}
	leaves := failed
	if v.isShared() {
		leaves = away
	}
	for _, node := range v.With(leaves) {
		seat := v.census.Seats.advanced(node, 1)
		seat.Failed = now
		changed = append(changed, seat)
	}
	for _, node := range v.With(returned) {
		changed = append(changed, v.census.Seats.advanced(node, 1))
	}
	return changed
}

// EndSeatChanges returns the seats whose change ends. It ends when a majority of both electorates
// has reported these seats, because then no majority of the old one can act without knowing of
// them. The change is undone for a node whose state has reverted. While a change is in progress,
// this takes O(nodes).
func (v View) EndSeatChanges() (changed []message.Seat) {
	if !v.Has(changing) {
		return nil
	}
	c, informed := v.census, tally{voters: v.tally.voters}
	c.walk(&c.root, 0, func(s *status) {
		p := c.Seats.phaseOf(s.id.Node)
		if s.self || s.report != nil && s.report.Seats == c.Seats.Stamp() {
			for i, n := range p.electorates() {
				informed.votes[i] += n
			}
		}
		switch {
		case p == leaving && !s.member, p == returning && s.member:
			changed = append(changed, c.Seats.advanced(s.id.Node, 1))
		case p == leaving, p == returning:
			changed = append(changed, c.Seats.advanced(s.id.Node, uint64(phases)-1))
		}
	})
	if !c.viewOf(&informed).HasMajority() {
		return nil
	}
	return changed
}
