package flowcontrol_test

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
)

// step is a series of identical exchanges, and the expected τ after them.
type step struct {
	times     int
	initiated bool
	pending   float64
	desired   float64
	want      float64
}

// As in §4 of the paper, φ = 5 consecutive overflows lower τ, and φ consecutive exchanges without
// one raise it.
func TestAIMD(t *testing.T) {
	const initiated, answered = true, false
	for name, tt := range map[string]struct {
		controller flowcontrol.AIMD
		steps      []step
	}{
		"rises and falls": {steps: []step{
			{4, initiated, 100, 9, 0}, // exactly the budget is not an overflow
			{1, initiated, 0, 9, 0.2},
			{5, initiated, 0, 9, 0.4},
			{4, initiated, 101, 9, 0.4},
			{1, initiated, 101, 9, 0.3},
			{5, initiated, 1e9, 9, 0.225},
		}},
		"a broken streak starts over": {steps: []step{
			{4, initiated, 0, 9, 0}, {1, initiated, 101, 9, 0}, {4, initiated, 0, 9, 0}, {1, initiated, 0, 9, 0.2},
		}},
		"only its own exchanges count": {steps: []step{
			{100, answered, 0, 9, 0}, {4, initiated, 0, 9, 0}, {1, answered, 101, 9, 0}, {1, initiated, 0, 9, 0.2},
		}},
		"no increase without demand": {steps: []step{
			{100, initiated, 0, 0, 0}, {10, initiated, 0, 0.3, 0.4}, {100, initiated, 0, 0.4, 0.4}, {5, initiated, 101, 0.4, 0.3},
		}},
		"parameters": {flowcontrol.AIMD{Patience: 2, Decrease: 0.5, Increase: 3}, []step{
			{2, initiated, 0, 9, 3}, {2, initiated, 101, 9, 1.5},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			tau := 0.0
			for i, s := range tt.steps {
				for range s.times {
					tau = tt.controller.Adapt(flowcontrol.Exchange{
						Initiated: s.initiated, Nodes: 8, Pending: s.pending, Budget: 100,
						Mine: flowcontrol.Rates{Desired: s.desired, Maximum: tau},
					}, tau)
				}
				if !near(tau, s.want, 1) {
					t.Fatalf("after step %d, %+v: τ = %g, want %g", i, s, tau, s.want)
				}
			}
		})
	}
}
