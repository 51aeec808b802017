package throttle

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

const (
	// maxLaggards is the largest number of peers that may fall behind without lowering the rate. It
	// is small so that a large cluster notices general overload after a few exchanges.
	maxLaggards = 4
	// laggardMemory is how long a peer counts as behind without another exchange.
	laggardMemory = 30 * time.Second
)

// laggards tells a few slow peers from an overloaded cluster. The zero value is ready to use.
type laggards struct {
	behind  []laggard // the peers whose latest exchange overflowed, oldest first
	pending int       // of the latest exchange that did not overflow
}

type laggard struct {
	peer string
	at   time.Time
}

// filter returns an exchange as the controller should see it. While only a few peers stay behind,
// their backlog is replaced by that of the others. Their rates are left out too, because they have
// lowered them, and sharing would pass that on to this node.
func (l *laggards) filter(now time.Time, x engine.Exchanged) engine.Exchanged {
	wasBehind := slices.ContainsFunc(l.behind, func(b laggard) bool { return b.peer == x.Peer })
	l.behind = slices.DeleteFunc(l.behind, func(b laggard) bool { return b.peer == x.Peer || now.Sub(b.at) >= laggardMemory })
	if float64(x.Pending) <= x.Budget {
		l.pending = x.Pending
		return x
	}
	if len(l.behind) > maxLaggards {
		l.behind = slices.Delete(l.behind, 0, 1)
	}
	l.behind = append(l.behind, laggard{x.Peer, now})
	if wasBehind && len(l.behind) <= toleratedLaggards(x.Peers) {
		x.Pending, x.Theirs = l.pending, message.Rates{}
	}
	return x
}

// toleratedLaggards returns how many of this many peers may fall behind: a third, or one of two.
func toleratedLaggards(peers int) int {
	if peers < 2 {
		return 0
	}
	return min(max(peers/3, 1), maxLaggards)
}
