package flowcontrol_test

import (
	"math"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
)

// noopController leaves τ unchanged.
type noopController struct{}

func (noopController) Adapt(_ flowcontrol.Exchange, tau float64) float64 { return tau }
func (noopController) Capacity() float64                                 { return 0 }

// participantWith returns a participant with the given rates, whose controller has no further
// effect.
func participantWith(desired, maximum float64) *flowcontrol.Participant {
	c := &settable{tau: maximum}
	p := flowcontrol.NewParticipant(c)
	p.SetDesired(desired)
	p.Observe(flowcontrol.Exchange{})
	c.frozen = true
	return p
}

// settable is a controller that sets τ until it is frozen.
type settable struct {
	tau    float64
	frozen bool
}

func (s *settable) Adapt(_ flowcontrol.Exchange, tau float64) float64 {
	if s.frozen {
		return tau
	}
	return s.tau
}
func (s *settable) Capacity() float64 { return 0 }

// Overlapping exchanges conserve the sum of τ, unless a node gives away more than it has left.
func TestOverlappingExchangesConserveTheSum(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(2, 8).Draw(t, "nodes")
		var nodes []*flowcontrol.Participant
		sum := 0.0
		for range n {
			tau := rapid.Float64Range(1e6, 2e6).Draw(t, "τ")
			nodes = append(nodes, participantWith(rapid.Float64Range(0, 4e6).Draw(t, "ρ"), tau))
			sum += tau
		}
		for range rapid.IntRange(1, 20).Draw(t, "times") {
			// All of these nodes send their rates before any of them receives one.
			type sent struct {
				p    *flowcontrol.Participant
				x, y flowcontrol.Rates
			}
			var all []sent
			for range rapid.IntRange(1, 2).Draw(t, "at once") {
				i := rapid.IntRange(0, n-1).Draw(t, "p")
				j := (i + rapid.IntRange(1, n-1).Draw(t, "q")) % n
				p, q := nodes[i].Rates(), nodes[j].Rates()
				all = append(all, sent{nodes[i], p, q}, sent{nodes[j], q, p})
			}
			clipped := false
			for _, a := range all {
				share, _ := flowcontrol.Share(a.x, a.y)
				clipped = clipped || a.p.Rates().Maximum+share-a.x.Maximum < 0
				a.p.Observe(flowcontrol.Exchange{Mine: a.x, Theirs: a.y})
			}
			if clipped {
				return
			}
			now := 0.0
			for _, p := range nodes {
				now += p.Rates().Maximum
			}
			if !near(now, sum, sum) {
				t.Fatalf("the sum is %g, was %g", now, sum)
			}
		}
	})
}

// From any start, sharing alone gives modest nodes their desired rate and splits the rest equally.
func TestSharingConverges(t *testing.T) {
	var nodes []*flowcontrol.Participant
	for i := range 10 {
		nodes = append(nodes, participantWith([]float64{3, math.Inf(1)}[i%2], float64(10*i)))
	}
	for k := range 1000 {
		p, q := nodes[k%10], nodes[(k+1+k/10%9)%10]
		x, y := p.Rates(), q.Rates()
		p.Observe(flowcontrol.Exchange{Mine: x, Theirs: y})
		q.Observe(flowcontrol.Exchange{Mine: y, Theirs: x})
	}
	for i, p := range nodes {
		if want := []float64{3, (450 - 5*3) / 5.}[i%2]; math.Abs(p.Rates().Maximum-want) > 1e-9 {
			t.Errorf("node %d: maximum rate = %g, want %g", i, p.Rates().Maximum, want)
		}
	}
}

// Nothing is shared if either side does not use flow control.
func TestNoSharingWithoutFlowControl(t *testing.T) {
	p := participantWith(1, 10)
	some := flowcontrol.Rates{Desired: 100, Maximum: 1}
	p.Observe(flowcontrol.Exchange{Mine: p.Rates()})
	p.Observe(flowcontrol.Exchange{Theirs: some})
	if got := p.Rates().Maximum; got != 10 {
		t.Errorf("τ = %g after exchanges without a partner, want 10", got)
	}
	p.Observe(flowcontrol.Exchange{Mine: p.Rates(), Theirs: some})
	if got := p.Rates().Maximum; got != 1 {
		t.Errorf("τ = %g after an exchange with one, want 1", got)
	}
}

// A participant's rates stay finite and nonnegative for any input.
func TestRatesStayFinite(t *testing.T) {
	anyFloat := rapid.OneOf(rapid.Float64(), rapid.Float64Range(0, 1e3), rapid.SampledFrom([]float64{
		0, math.Inf(1), math.Inf(-1), math.NaN(), math.MaxFloat64, math.SmallestNonzeroFloat64,
	}))
	anyRates := func(t *rapid.T) flowcontrol.Rates {
		return flowcontrol.Rates{Desired: anyFloat.Draw(t, "ρ"), Maximum: anyFloat.Draw(t, "τ"), Capacity: anyFloat.Draw(t, "C")}
	}
	rapid.Check(t, func(t *rapid.T) {
		p := flowcontrol.NewParticipant(rapid.SampledFrom([]flowcontrol.Controller{
			noopController{}, flowcontrol.Fixed(anyFloat.Draw(t, "fixed")), &flowcontrol.AIMD{Patience: 1}, &flowcontrol.Quota{},
		}).Draw(t, "controller"))
		for range rapid.IntRange(1, 30).Draw(t, "exchanges") {
			p.SetDesired(anyFloat.Draw(t, "ρ"))
			p.Observe(flowcontrol.Exchange{
				Time: time.Unix(1, 0), Initiated: rapid.Bool().Draw(t, "initiated"), Nodes: rapid.Int().Draw(t, "nodes"),
				Pending: anyFloat.Draw(t, "pending"), Budget: anyFloat.Draw(t, "budget"), Mine: anyRates(t), Theirs: anyRates(t),
			})
			r := p.Rates()
			for _, v := range []float64{r.Desired, r.Maximum, r.Capacity} {
				if !(v >= 0 && v <= flowcontrol.MaxRate) {
					t.Fatalf("Rates = %+v, want each between 0 and MaxRate", r)
				}
			}
		}
	})
}
