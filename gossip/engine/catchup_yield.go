package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// A catch-up from a node that writes faster than its line may never end. It must not keep this node from fetching
// what the other peers have, so it yields to them periodically.

// catchUpTurn is how long such a catch-up runs before it yields.
const catchUpTurn = 10 * time.Second

// yieldTarget returns the peer to which the paced catch-up should yield, or nil if it should continue.
func (e *Engine) yieldTarget(now time.Time) *peer {
	c := &e.catchup
	isSlow := now.Sub(c.startedAt) >= catchUpTurn && c.window.size <= usualReceiveWindow
	if !isSlow || e.initialSync.starting || e.state.needsResync() {
		return nil
	}
	isWriting := e.headOfPeer(c.peer) > c.peerHead
	if !isWriting {
		return nil
	}
	var target *peer
	for _, p := range e.peers.alive {
		isFaster := p.rtt < c.peer.rtt/2
		if isFaster && p.lacking > 0 && (target == nil || p.lacking > target.lacking) {
			target = p
		}
	}
	return target
}

// recordPeerHead records the peer's latest known version when the catch-up started.
func (c *catchup) recordPeerHead(head clock.Version) { c.peerHead = head }

// headOfPeer returns the latest version that the running incarnation of p is known to have written.
func (e *Engine) headOfPeer(p *peer) clock.Version {
	return e.Head(clock.Replica{Node: p.name, Epoch: p.epoch})
}

// grantOrYield grants more credit, unless the catch-up should yield. In that case, it ends the catch-up once
// nothing is in flight.
func (e *Engine) grantOrYield(now time.Time, p *peer, x *exchange, out *Output) {
	target := e.yieldTarget(now)
	if target == nil {
		e.grant(now, p, x, nil, out)
		return
	}
	if x.credit.remaining() > 0 {
		return
	}
	e.finishExchange(now, p, x, out)
	e.state.markDirty(now) // the horizon is still within reach, so the pause is no reason for a resync
	e.startExchange(now, target, out)
}
