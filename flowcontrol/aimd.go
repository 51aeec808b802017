package flowcontrol

import "cmp"

var _ Controller = (*AIMD)(nil)

// AIMD is the paper's additive-increase, multiplicative-decrease controller (§4). It lowers the
// maximum rate after several consecutive exchanges overflow, and raises it after several do not. An
// exchange overflows when more updates are pending than its budget can carry.
//
// Only exchanges that this node started count. The rate starts at 0, and rises only while the node
// wants to write faster, so that it does not grow while the cluster is idle. The zero value is
// ready to use.
type AIMD struct {
	// Patience is the number of consecutive exchanges that trigger a change (φ in the paper). The
	// default is 5.
	Patience int
	// Decrease is the factor by which the rate is multiplied after overflows. The default is 0.75.
	Decrease float64
	// Increase is the amount added to the rate, in updates per second. The default is 0.2.
	Increase float64

	overflows, fits int // lengths of the current streak; one of them is 0
}

// Adapt implements [Controller].
func (a *AIMD) Adapt(x Exchange, tau float64) float64 {
	if !x.Initiated {
		return tau
	}
	switch {
	case x.Pending > x.Budget:
		a.overflows, a.fits = a.overflows+1, 0
	case x.Mine.Desired > tau:
		a.overflows, a.fits = 0, a.fits+1
	default:
		a.overflows, a.fits = 0, 0
	}
	switch patience := cmp.Or(a.Patience, 5); {
	case a.overflows >= patience:
		a.overflows = 0
		return tau * cmp.Or(a.Decrease, 0.75)
	case a.fits >= patience:
		a.fits = 0
		return tau + cmp.Or(a.Increase, 0.2)
	}
	return tau
}

// Capacity implements [Controller]. It returns 0, because AIMD does not estimate capacity.
func (a *AIMD) Capacity() float64 { return 0 }
