package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
)

// desperateAfter is how long a node that is not clean looks for a peer that can tell what is dead.
const desperateAfter = 5 * cleanAfter

// becomeUnsure notes that this node may retain what is dead: only a resync can tell, and until then
// it is not clean (R9).
func (e *history) becomeUnsure(now time.Time) {
	if e.Clean() {
		e.dirtySince = now
	}
	if !e.IsUnsure() {
		e.unsure = now
	}
	e.doubts++
}

// tookFrom notes that this node has applied an open hole of a message, or has taken an update
// from one of a repair. Who takes anything from an unsure node is unsure (R9). In a repair that
// goes for any that is not clean, if something was collected here: it may have missed that.
func (e *store) tookFrom(now time.Time, m *Message) {
	if m.Unsure || m.Kind == Repair && !m.IsFromClean() && e.lifts > 0 {
		e.becomeUnsure(now)
	}
}

// IsUnsure reports whether this node may retain what is dead, or lack what is not (R9). Then it is
// not clean, and its horizon does not say why.
func (e *history) IsUnsure() bool { return !e.unsure.IsZero() }

// isDesperate reports whether this node is unsure for long, because nobody was found who can
// tell what is dead: then any peer will do, and this node stays as dirty as both were (R9).
func (e *history) isDesperate(now time.Time) bool {
	return e.IsUnsure() && now.Sub(e.unsure) >= desperateAfter
}

// isStuck reports whether this node has been behind its horizon for long, because nobody was found who can tell
// what it lacks: then any clean peer will do, though it may not know what is dead here (R9).
func (e *repairing) isStuck(now time.Time) bool {
	return e.behind > 0 && now.Sub(e.dirtySince) >= desperateAfter
}

// holesAbove reports whether this node knows something above a vector of which it
// cannot tell what superseded it. Up to another vector, exact, that is no question.
func (e *history) holesAbove(theirs, exact []DigestEntry) bool {
	i := 0
	for _, r := range e.order {
		for i < len(theirs) && theirs[i].Replica.Compare(r.id) < 0 {
			i++
		}
		c := candidate{replica: r}
		if i < len(theirs) && theirs[i].Replica == r.id {
			c.from = min(theirs[i].Version, r.version)
		}
		c.from = max(c.from, min(versionOf(exact, r.id), r.version))
		if r.id == e.self || r.vanished {
			continue // all of it was written here; none of it counts
		}
		holes := c.span() - uint64(r.log.CountAfter(c.from))
		if holes > pack.MaxHoles {
			return true
		}
		for v := c.from + 1; holes > 0; v++ {
			if _, ok := c.replica.log.Get(v); ok {
				continue
			}
			if _, _, ok := c.replica.successor(e.era, v); !ok {
				return true
			}
			holes--
		}
	}
	return false
}

// floorsBelow reports whether a vector covers all that was collected here: a peer
// that does not know of it may bring it back (R9). A floor may be above what is known here: whoever
// had the rest may have died while it was sent. What was collected up to another vector, exact, does not
// matter.
func (e *history) floorsBelow(theirs, exact []DigestEntry) bool {
	i := 0
	for _, r := range e.order {
		for i < len(theirs) && theirs[i].Replica.Compare(r.id) < 0 {
			i++
		}
		collected := min(r.floor, r.version)
		if collected > versionOf(exact, r.id) && !r.vanished && (i == len(theirs) || theirs[i].Replica != r.id || theirs[i].Version < collected) {
			return false
		}
	}
	return true
}

// covers reports whether this node knows all that a digest says.
func (e *history) covers(theirs []DigestEntry) bool {
	return !slices.ContainsFunc(theirs, func(d DigestEntry) bool {
		r := e.lookup(d.Replica)
		return (r == nil || r.version < d.Version) && !e.IsVanished(d.Replica)
	})
}

// vouchedFor reports whether a peer with these spaces has models for all updates that
// this node retains; it need not have any itself (R14). One that is given nothing has none of what is
// only here.
func (e *store) vouchedFor(p *peer, theirs []SpaceHash) bool {
	known := map[string]bool{}
	for _, h := range theirs {
		if h.Relayed || e.space(h.Space) == nil {
			return false
		}
		known[h.Space] = true
	}
	for _, s := range e.spaceOrder {
		if s.updates > 0 && !known[s.name] && !p.isLeader() {
			return false
		}
	}
	return true
}
