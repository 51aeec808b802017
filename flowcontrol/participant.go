package flowcontrol

import "time"

// Participant holds one node's flow control state: its desired rate and its maximum rate. It is not
// safe for concurrent use.
type Participant struct {
	controller Controller
	desired    float64 // ρ
	maximum    float64 // τ
}

// NewParticipant returns a participant that takes ownership of c. Its desired rate is 0, and its
// maximum rate is 0 until the first exchange.
func NewParticipant(c Controller) *Participant { return &Participant{controller: c} }

// SetDesired sets the rate at which the node wants to write, in updates per second.
func (p *Participant) SetDesired(rate float64) { p.desired = clamp(rate) }

// Rates returns the rates to send to a peer. They are always finite.
func (p *Participant) Rates() Rates {
	return Rates{Desired: p.desired, Maximum: p.maximum, Capacity: clamp(p.controller.Capacity())}
}

// Observe updates the maximum rate after an exchange. It first applies [Share] to the rates that
// the two sides sent, and then lets the controller adapt the result. Nothing is shared with a peer
// that does not use flow control.
//
// The maximum rate may have changed since it was sent, so Observe applies the result of sharing as
// a difference, without going below 0. One side gains what the other loses, so overlapping
// exchanges preserve the sum over all nodes.
func (p *Participant) Observe(x Exchange) {
	if x.Mine != (Rates{}) && x.Theirs != (Rates{}) {
		share, _ := Share(x.Mine, x.Theirs)
		p.maximum = clamp(p.maximum + share - clamp(x.Mine.Maximum))
	}
	p.maximum = clamp(p.controller.Adapt(x, p.maximum))
}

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

var _ Controller = Fixed(0)

// Fixed is a [Controller] that sets the maximum rate to a constant number of updates per second
// after every exchange, overriding the result of sharing. Use it to measure how much load a cluster
// can carry.
type Fixed float64

// Adapt implements [Controller]. It always returns f.
func (f Fixed) Adapt(Exchange, float64) float64 { return float64(f) }

// Capacity implements [Controller]. It always returns 0.
func (f Fixed) Capacity() float64 { return 0 }
