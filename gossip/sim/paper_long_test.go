//go:build long

package sim_test

import (
	"math"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
)

// AIMD reproduces the mean maximum rates in the paper's figures (§4). For 64 nodes, they are 0.6 at
// 30 s, 1.95 at 90 s, and 1.0 from 150 s. For 128 nodes, they are 0.6, 1.0, and 0.5.
func TestPaperAIMD(t *testing.T) {
	t.Parallel()
	for _, n := range fleetSizes(24) {
		x := experimentTwo(t, n, budgetOf(n), func() flowcontrol.Controller { return new(flowcontrol.AIMD) })
		published := map[int][3]float64{24: {0.6, 1.95, 1}, 64: {0.6, 1.95, 1}, 128: {0.6, 1, 0.5}}[n]
		got := [3]float64{x.mean[30], mean(x.mean[85:91]), mean(x.mean[150:])}
		dip := slices.Min(x.mean[91:130])
		t.Logf("N=%d: %.2f at 30 s, %.2f at 90 s, %.2f after the halving, then %.2f, settled after %d s; staleness %.1f s, at most %.1f s",
			n, got[0], got[1], dip, got[2], x.settled(), mean(x.stale[40:91]), slices.Max(x.stale[91:130]))
		for i, want := range published {
			if relativeError(got[i], want) > 0.15 {
				t.Errorf("N=%d: rates = %.2f, want within 15%% of the published %.2f", n, got, published)
			}
		}
		if dip > 0.92*got[2] {
			t.Errorf("N=%d: the lowest rate after the halving is %.2f, want at most 92%% of the final %.2f", n, dip, got[2])
		}
		if jain := slices.Min(x.jain[150:]); jain < 0.97 {
			t.Errorf("N=%d: Jain's index = %.4f, want at least 0.97", n, jain)
		}
	}
}

// Quota uses more of the capacity than the paper's 63%, is equally fair, and settles sooner after
// the budget is halved.
func TestPaperQuota(t *testing.T) {
	t.Parallel()
	for _, n := range fleetSizes(32) {
		x := experimentTwo(t, n, budgetOf(n), func() flowcontrol.Controller { return new(flowcontrol.Quota) })
		before, after := mean(x.mean[85:91])/x.capacity[90], mean(x.mean[150:])/x.capacity[180]
		settled := x.settled()
		fresh := mean(slices.Concat(x.stale[30:91], x.stale[130:]))
		limit := math.Log(float64(n)) + 4
		t.Logf("N=%d: %.1f %% of the capacity at 90 s, %.1f %% from 150 s on, settled %d s after the halving; staleness %.1f s, limit %.1f s, at most %.1f s after the halving",
			n, 100*before, 100*after, settled, fresh, limit, slices.Max(x.stale[91:130]))
		if before < 0.75 || after < 0.75 || before > 0.85 || after > 0.85 {
			t.Errorf("N=%d: used %.3f of the capacity before the halving and %.3f after, want 0.75 to 0.85", n, before, after)
		}
		if jain := slices.Min(slices.Concat(x.jain[30:91], x.jain[130:])); jain < 0.98 {
			t.Errorf("N=%d: Jain's index = %.4f, want at least 0.98", n, jain)
		}
		if settled > 30 {
			t.Errorf("N=%d: settled %d s after the halving, want at most 30", n, settled)
		}
		if fresh > limit+1 {
			t.Errorf("N=%d: staleness = %.1f s, want at most %.1f", n, fresh, limit+1)
		}
	}
}

// If half of the nodes want a low rate, they get all of it, and the others share the rest evenly
// (§4).
func TestPaperLowDemandIsMet(t *testing.T) {
	t.Parallel()
	for name, control := range map[string]func() flowcontrol.Controller{
		"AIMD":  func() flowcontrol.Controller { return new(flowcontrol.AIMD) },
		"Quota": func() flowcontrol.Controller { return new(flowcontrol.Quota) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newFleet(t, 16, 25, control)
			modest, greedy := w.nodes[:8], w.nodes[8:]
			const little = 0.5
			w.desire(little, modest...)
			w.desire(math.Inf(1), greedy...)
			w.until(100, nil)
			var rates, jain, lacking []float64
			begin := w.Now()
			w.until(150, func() {
				r, j := w.rates(greedy)
				rates, jain = append(rates, r), append(jain, j)
				for _, n := range modest {
					_, tau := n.Rates()
					lacking = append(lacking, max(0, little-tau)/little)
				}
			})
			used := w.writes(begin) / w.capacity() / 16
			t.Logf("greedy nodes: rate %.2f, Jain's index %.4f; modest nodes lack %.1f %%; %.0f %% of the capacity is used",
				mean(rates), slices.Min(jain), 100*mean(lacking), 100*used)
			if slices.Min(jain) < 0.97 || mean(rates) < 5*little {
				t.Errorf("greedy nodes: rate %.2f, Jain's index %.4f; want at least %.2f and 0.97", mean(rates), slices.Min(jain), 5*little)
			}
			if name == "Quota" && slices.Max(lacking) > 0.001 || mean(lacking) > 0.01 {
				t.Errorf("modest nodes lack %.1f %% of their desired rate on average and %.1f %% at worst, want at most 1 %% on average (Quota: 0.1 %% at worst)", 100*mean(lacking), 100*slices.Max(lacking))
			}
			if least := map[string]float64{"AIMD": 0.5, "Quota": 0.7}[name]; used < least {
				t.Errorf("used %.2f of the capacity, want at least %.2f", used, least)
			}
		})
	}
}

// If the real capacity is lower than configured, for example because exchanges or processors are
// slow, Quota settles near the real capacity.
func TestQuotaAdaptsToLowerCapacity(t *testing.T) {
	t.Parallel()
	w := newFleet(t, 16, 25, func() flowcontrol.Controller { return &flowcontrol.Quota{Rate: 20} })
	w.desire(math.Inf(1), w.nodes...)
	w.until(150, nil)
	begin := w.Now()
	var stale []float64
	w.until(250, func() { stale = append(stale, w.staleness()) })
	used := w.writes(begin) / w.capacity() / 16
	t.Logf("%.0f %% of the capacity is used; staleness %.1f s", 100*used, mean(stale))
	if used < 0.7 || used > 1.1 || mean(stale) > 20 {
		t.Errorf("used %.2f of the capacity with a staleness of %.1f s, want 0.7 to 1.1 and at most 20 s", used, mean(stale))
	}
}
