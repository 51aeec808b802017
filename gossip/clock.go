package gossip

import (
	"log/slog"
	"time"
)

const (
	// clockPatience is how long a clock must be wrong before that is logged: a node that
	// starts hears one member after the other.
	clockPatience = 10 * time.Second
	// clockPause is the least time between two such lines.
	clockPause = 10 * time.Minute
)

// clockTrouble is a clock that is wrong.
type clockTrouble struct {
	since  time.Time // zero: none is
	logged time.Time // when that was logged last
}

// noteClock logs that this node's clock differs from the others'. order is held, mu is not.
func (n *Node) noteClock() {
	ahead, sure := n.engine.ClockAhead()
	if ahead == 0 {
		n.clock.since = time.Time{}
		return
	}
	now := time.Now()
	if n.clock.since.IsZero() {
		n.clock.since = now
	}
	if now.Sub(n.clock.since) < clockPatience || !n.clock.logged.IsZero() && now.Sub(n.clock.logged) < clockPause {
		return
	}
	n.clock.logged = now
	what := "this node's clock is wrong: correct it and keep it synchronized with NTP"
	if !sure {
		what = "clocks differ and there is no majority: check the clocks of all nodes and synchronize them with NTP"
	}
	n.lines.Log(slog.LevelWarn, what, "ahead", ahead.Round(time.Millisecond))
}
