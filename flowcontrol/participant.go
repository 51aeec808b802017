package flowcontrol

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
