package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Lag describes how far a node is behind another one.
type Lag struct {
	// Versions is the number of versions that the node lacks, including overwritten ones.
	Versions uint64
	// Time estimates how long the other node has had the oldest of those versions.
	Time time.Duration
}

// A Comparison is the difference between a member's version vector and this node's.
type Comparison struct {
	// Peer is how far the member was behind this node when it sent its vector.
	Peer Lag
	// Missing is the number of the member's versions that this node lacks.
	Missing uint64
	// Furthest is the member's latest version of the replica of which this node lacks the most.
	Furthest clock.Dot
}

// Compare compares this node's vector with the one in a SYN or ACK that [Engine.Step] has just handled.
// It returns false for other messages, and for those that Step ignored or that no member sent.
func (e *Engine) Compare(now time.Time, m *message.Message) (c Comparison, ok bool) {
	if m.Kind != message.Syn && m.Kind != message.Ack {
		return c, false
	}
	p := e.peers.byName[m.From.Node]
	if p == nil || p.epoch != m.From.Epoch || !e.voters.canConfirm(now, p) || e.state.IsRetired(m.From) {
		return c, false
	}
	if m.SaysEqual() {
		return c, true
	}
	x := p.exchange(m.Exchange)
	if x == nil || x.theirs == nil {
		return c, false
	}
	var most clock.Version
	for theirs, own := range vector.Differences(x.theirs, e.state.Snapshot(now)) {
		switch {
		case theirs.Version < own.Version:
			r := e.state.Lookup(own.Replica)
			if u := r.Log.Next(theirs.Version); u != nil {
				arrived := r.Arrivals.Estimate(theirs.Version+1, u.Time)
				c.Peer.Versions += uint64(own.Version - theirs.Version)
				c.Peer.Time = max(c.Peer.Time, m.HLC.Time().Sub(arrived.Time()))
			}
		case !e.IsVanished(theirs.Replica):
			missing := theirs.Version - own.Version
			c.Missing += uint64(missing)
			if missing > most {
				most = missing
				c.Furthest = clock.Dot(theirs.Entry)
			}
		}
	}
	return c, true
}

// Lacks returns how many versions of a replica, up to d, this node has yet to receive. It returns 0
// if d is not known to exist. It may be called concurrently with other read-only methods.
func (e *Engine) Lacks(d clock.Dot) uint64 {
	version, head := clock.Version(0), e.state.Heads()[d.Replica]
	if r := e.state.Replica(d.Replica); r != nil { // Lookup is not safe for concurrent readers
		version, head = r.Version, r.Head
	}
	if d.Version <= version || d.Version > head || e.state.IsPruned(d.Replica) {
		return 0
	}
	return uint64(d.Version - version)
}
