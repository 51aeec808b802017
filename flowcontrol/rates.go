package flowcontrol

// MaxRate is the highest supported rate, in updates per second. Higher rates, including infinity,
// are treated as MaxRate so that all arithmetic stays finite.
const MaxRate = 1e12

// Rates holds the rates that a node sends to its peers, in updates per second. The zero value means
// that the node does not use flow control.
type Rates struct {
	// Desired is the rate at which the node wants to write (ρ in the paper).
	Desired float64
	// Maximum is the rate at which the node may write (τ in the paper).
	Maximum float64
	// Capacity is the rate that the node's exchanges can carry, or 0 if it is unknown.
	Capacity float64
}

// Share redistributes the maximum rates of two nodes by max-min fairness (paper, §4), and returns
// the new rates. Their sum is unchanged. If the sum satisfies both nodes, each gets its desired
// rate plus half of the surplus. Otherwise each gets half of the sum, unless one wants less than
// that, in which case the other gets the remainder.
//
// Share is symmetric, so both sides compute the same result independently. Negative and NaN rates
// are treated as 0, and rates above [MaxRate] as MaxRate. Capacity is ignored.
func Share(p, q Rates) (pMax, qMax float64) {
	wantP, wantQ := clamp(p.Desired), clamp(q.Desired)
	sum := clamp(p.Maximum) + clamp(q.Maximum)
	if surplus := sum - (wantP + wantQ); surplus >= 0 {
		return wantP + surplus/2, wantQ + surplus/2
	}
	switch half := sum / 2; {
	case wantP < half:
		return wantP, sum - wantP
	case wantQ < half:
		return sum - wantQ, wantQ
	default:
		return half, half
	}
}

// clamp limits rate to [0, MaxRate].
func clamp(rate float64) float64 {
	if !(rate > 0) { // includes NaN
		return 0
	}
	return min(rate, MaxRate)
}
