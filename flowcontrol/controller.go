package flowcontrol

import "time"

// Exchange describes one gossip exchange, as one of its two sides saw it.
type Exchange struct {
	// Time is when the exchange happened.
	Time time.Time
	// Initiated indicates that this side started the exchange.
	Initiated bool
	// Nodes is the number of live members, including this one.
	Nodes int
	// Pending is the number of updates that were waiting to be sent, in the busier direction as far
	// as this side knows.
	Pending float64
	// Budget is the number of updates that the exchange can carry in each direction. It may be
	// infinite, or 0 if it is unknown.
	Budget float64
	// Mine holds the rates that this side sent, even if they have changed since.
	Mine Rates
	// Theirs holds the rates that the other side sent. It is zero if that side does not use flow
	// control.
	Theirs Rates
}

// Controller adapts a node's maximum rate to the load that its exchanges reveal. A Controller may
// keep state, so each [Participant] needs its own.
type Controller interface {
	// Adapt returns the new maximum rate, given the rate tau that resulted from sharing with the
	// peer. It is called once per exchange, in chronological order.
	Adapt(x Exchange, tau float64) float64
	// Capacity returns the number of updates per second that this node's exchanges can carry, or 0
	// if the controller has no estimate.
	Capacity() float64
}
