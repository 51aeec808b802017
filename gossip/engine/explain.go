package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Contact says when and how this node last heard from another one.
type Contact struct {
	Life   clock.Replica // the life that sent its latest message
	Format Format        // the newest format that both are known to read
	Heard  time.Time     // when its latest message arrived; zero: never
	Failed time.Time     // when it failed according to the membership; zero: it has not
}

// Contact returns what is known of a peer. ok is false if nothing is.
func (e *peering) Contact(name string) (c Contact, ok bool) {
	p := e.peers[name]
	if p == nil {
		return Contact{}, false
	}
	c = Contact{Life: clock.Replica{Node: name, Epoch: p.epoch}, Format: p.format, Heard: p.heard}
	if p.state == PeerFailed {
		c.Failed = p.trouble.get().failed
	}
	return c, true
}

// Reach says up to where this node has the updates of a replica, and what holds up the next one.
type Reach struct {
	Version clock.Version   // all updates up to here are known
	Early   clock.Timestamp // the next update must wait until this time; 0: it need not
	Awaited clock.Dot       // the next update depends on this one, which is missing; zero: it does not
	Full    bool            // the limit on replicas leaves no room for this one
	Refused bool            // an update after Version has come, and was not taken: see Engine.Refused
}

// Reach returns up to where a replica is known.
func (e *peering) Reach(now time.Time, id clock.Replica) Reach {
	r := e.lookup(id)
	if r == nil {
		return Reach{Full: len(e.order) >= e.cfg.MaxReplicas && !e.IsVanished(id), Refused: hasRefused(e, id)}
	}
	reach := Reach{Version: r.version, Early: e.early(now, r), Refused: hasRefused(e, id)}
	if d := r.wait.get().awaited; d != (clock.Dot{}) && !e.isKnown(d) {
		reach.Awaited = d
	}
	return reach
}

// early returns the time until which the next update of a replica must wait; 0: it need not.
func (e *peering) early(now time.Time, r *replica) clock.Timestamp {
	if t := r.waitsFor(); t > e.limit(now) && !r.believed {
		return t
	}
	return 0
}

// Early returns a replica with an update that is ahead of time, and the time for which that waits; 0: there
// is none.
func (e *peering) Early(now time.Time) (id clock.Replica, until clock.Timestamp) {
	if e.clocks.waits.IsZero() {
		return id, 0
	}
	for _, r := range e.clocks.waiting {
		if t := e.early(now, r); t > 0 {
			return r.id, t
		}
	}
	return id, 0
}

// Find returns the update that a space retains for a key; nil: there is none. ok is false if the space's
// model is not a [model.Finder].
func (e *peering) Find(space string, key []byte) (u *model.Update, ok bool) {
	s := e.lookupSpace(space)
	if s == nil || s.finder == nil {
		return nil, false
	}
	return s.finder.Find(key), true
}
