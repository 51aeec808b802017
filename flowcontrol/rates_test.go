package flowcontrol_test

import (
	"math"
	"testing"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
)

// The cases cover each rule of pairwise sharing in §4 of the paper.
func TestShare(t *testing.T) {
	huge := math.MaxFloat64
	for _, tt := range []struct {
		why          string
		p, q         flowcontrol.Rates
		wantP, wantQ float64
	}{
		{"enough for both: the surplus is split", flowcontrol.Rates{Desired: 3, Maximum: 10}, flowcontrol.Rates{Desired: 5, Maximum: 2}, 5, 7},
		{"just enough", flowcontrol.Rates{Desired: 7, Maximum: 2}, flowcontrol.Rates{Desired: 5, Maximum: 10}, 7, 5},
		{"both want half or more", flowcontrol.Rates{Desired: 7, Maximum: 2}, flowcontrol.Rates{Desired: 6, Maximum: 10}, 6, 6},
		{"p wants less than half", flowcontrol.Rates{Desired: 1, Maximum: 2}, flowcontrol.Rates{Desired: 20, Maximum: 10}, 1, 11},
		{"q wants less than half", flowcontrol.Rates{Desired: 20, Maximum: 2}, flowcontrol.Rates{Desired: 1, Maximum: 10}, 11, 1},
		{"nobody wants anything", flowcontrol.Rates{Maximum: 4}, flowcontrol.Rates{}, 2, 2},
		{"nothing to share", flowcontrol.Rates{Desired: 1}, flowcontrol.Rates{Desired: 2}, 0, 0},
		{"all zero", flowcontrol.Rates{}, flowcontrol.Rates{}, 0, 0},
		{"equal", flowcontrol.Rates{Desired: 1, Maximum: 0.25}, flowcontrol.Rates{Desired: 1, Maximum: 0.25}, 0.25, 0.25},
		{"infinite desired rates", flowcontrol.Rates{Desired: huge, Maximum: 3}, flowcontrol.Rates{Desired: math.Inf(1), Maximum: 1}, 2, 2},
		{"huge maximum rates", flowcontrol.Rates{Desired: 1, Maximum: huge}, flowcontrol.Rates{Desired: 1, Maximum: huge}, flowcontrol.MaxRate, flowcontrol.MaxRate},
		{"negative", flowcontrol.Rates{Desired: -1, Maximum: -5}, flowcontrol.Rates{Desired: 1, Maximum: 2}, 0.5, 1.5},
		{"NaN", flowcontrol.Rates{Desired: math.NaN(), Maximum: 2}, flowcontrol.Rates{Desired: 4, Maximum: math.NaN()}, 0, 2},
	} {
		p, q := flowcontrol.Share(tt.p, tt.q)
		if p != tt.wantP || q != tt.wantQ {
			t.Errorf("%s: Share(%+v, %+v) = %g, %g, want %g, %g", tt.why, tt.p, tt.q, p, q, tt.wantP, tt.wantQ)
		}
	}
}

// rate draws a rate, with a bias toward edge cases.
func rate(t *rapid.T, label string) float64 {
	return rapid.OneOf(
		rapid.Float64Range(0, 10), rapid.Float64Range(0, flowcontrol.MaxRate),
		rapid.SampledFrom([]float64{0, 1, 2, 4, flowcontrol.MaxRate, math.SmallestNonzeroFloat64}),
	).Draw(t, label)
}

func rates(t *rapid.T, of string) flowcontrol.Rates {
	return flowcontrol.Rates{Desired: rate(t, "ρ "+of), Maximum: rate(t, "τ "+of)}
}

// near reports whether a and b are equal except for rounding error.
func near(a, b, scale float64) bool {
	return math.Abs(a-b) <= 1e-12*scale+2*math.SmallestNonzeroFloat64
}

// Share conserves the sum, is symmetric, and is max-min fair: a node gets less than half only if it
// wants less, and never falls short while the other has a surplus.
func TestShareIsFair(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, q := rates(t, "p"), rates(t, "q")
		newP, newQ := flowcontrol.Share(p, q)
		sum := p.Maximum + q.Maximum
		if newP < 0 || newQ < 0 || !near(newP+newQ, sum, sum) {
			t.Fatalf("%g + %g, want the sum %g", newP, newQ, sum)
		}
		if q2, p2 := flowcontrol.Share(q, p); p2 != newP || q2 != newQ {
			t.Fatalf("Share(q, p) gives %g, %g, but Share(p, q) gives %g, %g", p2, q2, newP, newQ)
		}
		for _, x := range []struct{ got, desired, other, otherDesired float64 }{
			{newP, p.Desired, newQ, q.Desired}, {newQ, q.Desired, newP, p.Desired},
		} {
			lacks := x.got < x.desired && !near(x.got, x.desired, sum)
			if lacks && x.got < sum/2 && !near(x.got, sum/2, sum) {
				t.Fatalf("Share = %g, %g: a node gets less than half, and less than it wants", newP, newQ)
			}
			if lacks && x.other > x.otherDesired && !near(x.other, x.otherDesired, sum) {
				t.Fatalf("Share = %g, %g: one node falls short while the other has a surplus", newP, newQ)
			}
		}
	})
}

// Rates come from the network, so the result must be finite and nonnegative for any input.
func TestShareOfHostileRates(t *testing.T) {
	anyFloat := func(t *rapid.T, label string) float64 {
		return rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{
			math.Inf(1), math.Inf(-1), math.NaN(), math.MaxFloat64, -math.MaxFloat64,
		})).Draw(t, label)
	}
	rapid.Check(t, func(t *rapid.T) {
		p := flowcontrol.Rates{Desired: anyFloat(t, "ρp"), Maximum: anyFloat(t, "τp")}
		q := flowcontrol.Rates{Desired: anyFloat(t, "ρq"), Maximum: anyFloat(t, "τq")}
		newP, newQ := flowcontrol.Share(p, q)
		for _, r := range []float64{newP, newQ} {
			if !(r >= 0 && r <= 2*flowcontrol.MaxRate) {
				t.Fatalf("Share(%+v, %+v) = %g, %g", p, q, newP, newQ)
			}
		}
	})
}
