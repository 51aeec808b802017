package flowcontrol

var _ Controller = Fixed(0)

// Fixed is a [Controller] that sets the maximum rate to a constant number of updates per second
// after every exchange, overriding the result of sharing. Use it to measure how much load a cluster
// can carry.
type Fixed float64

// Adapt implements [Controller]. It always returns f.
func (f Fixed) Adapt(Exchange, float64) float64 { return float64(f) }

// Capacity implements [Controller]. It always returns 0.
func (f Fixed) Capacity() float64 { return 0 }
