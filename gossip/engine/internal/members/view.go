package members

import (
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// View is what a node takes for the cluster at one moment: the members, and what is known of the replicas of
// all others (R6, R10). Its methods may be called until the next look.
type View struct {
	Hash       message.Hash // of names and epochs, this node's own included
	Outside    message.Hash // of the vector over replicas that are no member's
	Known      int          // nodes that ever wrote or are members, and are not gone (R13)
	Others     int          // members beside this node
	Confirming int          // … that count when writes are confirmed

	census *Census
	tally  *tally
}

func (c *Census) viewOf(t *tally) View {
	return View{
		Hash: t.members.Plus(c.Retired.Gone()), Outside: t.outside, Known: t.known, Others: t.others, Confirming: t.confirming,
		census: c, tally: t,
	}
}

// Proof names what Hash and Outside are.
func (v View) Proof() uint64 { return v.census.Hasher.Proof(v.Hash, v.Outside) }

// Has reports whether some node has a trait.
func (v View) Has(trait Trait) bool { return v.tally.traits&trait != 0 }

// With returns the names of the nodes that have a trait, ascending. No node may have been touched since the look.
func (v View) With(trait Trait) (names []string) {
	c := v.census
	c.walk(&c.root, trait, func(s *standing) {
		if c.tallyOf(s, c.Hasher).traits&trait != 0 {
			names = append(names, s.life.Node)
		}
	})
	return names
}

// IdleOf returns the epochs of a node that may vanish, once all members know what is known of them here.
func (v View) IdleOf(node string) (epochs []uint64) {
	s := v.census.standing(node)
	for _, r := range s.Replicas {
		if s.isIdle(r, v.census.Retired) {
			epochs = append(epochs, r.ID.Epoch)
		}
	}
	return epochs
}

// Agree reports whether all members with which this node gossips have agreed to the same.
func (v View) Agree(a Agreement) bool { return !v.Has(unsettled) && v.tally.agreed.is(a) }

// Waits reports whether another node waits for reports, and has said so since self reported.
func (v View) Waits(self clock.Replica) bool {
	if v.tally.waits == 0 {
		return false
	}
	own := v.census.Reports.Of(self.Node)
	return own == nil || own.Member != self || v.tally.waits > own.HLC
}

// Safe returns what a clean node reports to be safe to collect: a time up to which it knows all that the members
// wrote. That is the earliest of the others' reports, or now if there are no others (R6). It is 0 if a report
// or an update is missing, or if this node knows of more nodes than others may.
func (v View) Safe(now clock.Timestamp) clock.Timestamp {
	switch {
	case v.tally.complete < v.Others, v.isMinority(), v.lacking() != clock.Replica{}:
		return 0
	case v.Others == 0:
		return now
	}
	return min(now, v.tally.reported)
}

// Stable returns the time up to which every member knows everything (R7), 0 if something stands against
// that. A clean node may ask, at a time now.
func (v View) Stable(now clock.Timestamp) clock.Timestamp {
	switch {
	case v.Others == 0:
		return v.Safe(now)
	case !v.tally.views.is([2]message.Hash{v.Hash, v.Outside}):
		return 0
	}
	return min(v.Safe(now), v.tally.safe)
}

// isMinority reports whether the members lack the majority of the nodes that are known.
func (v View) isMinority() bool { return 2*(v.Others+1) <= v.Known && !v.census.Minority }

// lacking returns the first replica that is no member's, and of which something is known to exist and is not
// here; zero: there is none.
func (v View) lacking() clock.Replica {
	first := v.tally.lacking
	for id := range v.census.Heads { // order: the first by name is taken
		if first != (clock.Replica{}) && first.Compare(id) < 0 {
			continue
		}
		if s := v.census.standing(id.Node); !s.member || s.life != id {
			first = id
		}
	}
	return first
}

// Obstacles returns, for people, all that stands against a stable time: O(nodes). It goes by the time of the
// latest look, and by what is known now.
func (c *Census) Obstacles(h *updates.Hasher) (why []string) {
	var sum tally
	c.walk(&c.root, 0, func(s *standing) {
		t := c.tallyOf(s, h)
		sum.add(&t)
	})
	v := c.viewOf(&sum)
	against := func(format string, args ...any) { why = append(why, fmt.Sprintf(format, args...)) }
	if v.isMinority() {
		against("%d of %d known nodes are members: no majority", v.Others+1, v.Known)
	}
	if id := v.lacking(); id != (clock.Replica{}) {
		against("updates of %v, no member's, are known to exist and not here", id)
	}
	c.walk(&c.root, 0, func(s *standing) {
		switch name := s.life.Node; {
		case !s.member || s.self:
		case s.report == nil:
			against("%s has not reported", name)
		case s.behind:
			against("not all of %s is known here", name)
		case s.report.View != v.Hash:
			against("%s reported with other members", name)
		case s.report.Outside != v.Outside:
			against("%s reported with other updates of former members", name)
		case s.report.Safe == 0:
			against("%s had not heard from all others when it reported", name)
		}
	})
	return why
}
