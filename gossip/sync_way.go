package gossip

import (
	"errors"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// way is the direction of updates over a stream.
type way uint8

const (
	bothWays way = iota
	inward       // this end only receives
	outward      // this end only sends
)

// errMember refuses one-way streams between members.
var errMember = errors.New("the other end is a member of this node's cluster: members share all updates, so a stream between them cannot be one-way")

// wayOf returns the direction that follows from the options of the two ends.
func wayOf(mine, theirs *syncHello) (way, error) {
	in, out := !mine.WriteOnly && !theirs.ReadOnly, !mine.ReadOnly && !theirs.WriteOnly
	switch {
	case in && out:
		return bothWays, nil
	case in:
		return inward, nil
	case out:
		return outward, nil
	case mine.ReadOnly:
		return 0, errors.New("both ends are ReadOnly, so neither would send updates")
	}
	return 0, errors.New("both ends are WriteOnly, so neither would accept updates")
}

// begin tells the engine that a stream to a node is open. Node.mu is held.
func (w way) begin(now time.Time, e *engine.Engine, name string) {
	if w == outward {
		e.SetFollower(name, true)
		return
	}
	e.SetGuest(now, name, true)
	if w == inward {
		e.Follow(now, name)
	}
}

// end tells the engine that the stream is closed. Node.mu is held.
func (w way) end(now time.Time, e *engine.Engine, name string) {
	if w == outward {
		e.SetFollower(name, false)
		return
	}
	e.SetGuest(now, name, false)
}
