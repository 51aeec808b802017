package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Contact describes this node's most recent contact with a peer.
type Contact struct {
	// Life is the incarnation of the peer that sent the latest message.
	Life clock.Replica
	// Format is the newest format that both nodes are known to support.
	Format Format
	// Heard is when the latest message arrived, or zero if none has.
	Heard time.Time
	// Failed is when membership reported the peer as failed, or zero if it is not failed.
	Failed time.Time
}

// Contact returns the most recent contact with the named peer. If the peer is unknown, ok is false.
func (e *Engine) Contact(name string) (c Contact, ok bool) {
	p := e.peers.byName[name]
	if p == nil {
		return Contact{}, false
	}
	c = Contact{Life: clock.Replica{Node: name, Epoch: p.epoch}, Format: p.format, Heard: p.lastHeard}
	if p.state == PeerFailed {
		c.Failed = p.problems.get().failedAt
	}
	return c, true
}

// Reach describes how many of a replica's updates this node has, and what is delaying the next one.
type Reach struct {
	// Version is the version up to which all updates are known.
	Version clock.Version
	// Early is the time until which the next update is held because its timestamp is too far ahead,
	// or 0 if it is not held.
	Early clock.Timestamp
	// Awaited is a missing update that the next update depends on, or zero if there is none.
	Awaited clock.Dot
	// Full indicates that the replica cannot be tracked because Config.MaxReplicas has been
	// reached.
	Full bool
	// Refused indicates that an update after Version arrived and was rejected. See
	// [Engine.Refused].
	Refused bool
}

// Reach returns how many of a replica's updates this node has, and what is delaying the next one.
func (e *Engine) Reach(now time.Time, id clock.Replica) Reach {
	r := e.state.lookup(id)
	if r == nil {
		return Reach{Full: len(e.state.order) >= e.cfg.MaxReplicas && !e.IsVanished(id), Refused: e.state.hasRefused(id)}
	}
	reach := Reach{Version: r.version, Early: e.state.heldUntil(now, r), Refused: e.state.hasRefused(id)}
	if d := r.hold.get().dependency; d != (clock.Dot{}) && !e.state.isKnown(d) {
		reach.Awaited = d
	}
	return reach
}

// heldUntil returns the time until which the next update of a replica must wait; 0: it need not.
func (st *state) heldUntil(now time.Time, r *replica) clock.Timestamp {
	if t := r.futureTime(); t > st.time.maxAccepted(now) && !r.acceptFuture {
		return t
	}
	return 0
}

// Early returns a replica whose next update is held because its timestamp is too far ahead, and the
// time until which it is held. If there is no such replica, until is 0.
func (e *Engine) Early(now time.Time) (id clock.Replica, until clock.Timestamp) {
	if e.state.futureSince.IsZero() {
		return id, 0
	}
	for _, r := range e.state.future {
		if t := e.state.heldUntil(now, r); t > 0 {
			return r.id, t
		}
	}
	return id, 0
}

// Find returns the update that a space retains for a key, or nil if there is none. If the space has
// no model that is a [model.Finder], ok is false.
func (e *Engine) Find(space string, key []byte) (u *model.Update, ok bool) {
	s := e.state.lookupSpace(space)
	if s == nil || s.finder == nil {
		return nil, false
	}
	return s.finder.Find(key), true
}
