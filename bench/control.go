package main

import (
	"context"
	"math/rand"

	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The phases of experiment 2 (Paper §4), in seconds.
const (
	controlStart = 15  // before, nobody writes, and τ is 0
	halveAt      = 90  // the budget is halved
	controlEnd   = 180 // the end
)

// greedyRate is a desired rate that nobody gets, in updates per second.
const greedyRate = 20

// controlResult is what one run of experiment 2 showed, one value per second.
type controlResult struct {
	rate      curve       // τ, mean over participants
	staleness curve       // largest staleness, seconds
	rates     [][]float64 // τ of each participant, by second
	accepted  [][]float64 // writes of each participant since the second before, by second
}

// runControl runs experiment 2 on real engines: desired(i) is what participant i
// wants. The swarm begins at second 15.
func runControl(ctx context.Context, name string, sc clusterSize, seed int64, partners partnerPolicy, newController func() flowcontrol.Controller, desired func(i int) float64) (controlResult, error) {
	w, err := newSimulation(sc, engine.Depth, seed, partners, func(string) flowcontrol.Controller { return newController() })
	if err != nil {
		return controlResult{}, err
	}
	index := make(map[string]int, sc.nodes)
	for i, n := range w.sim.Nodes() {
		index[n.Name()] = i
		n.SetDesired(desired(i))
	}
	w.sim.Load(sim.Load{Throttled: true, Draft: func(_ *rand.Rand, n *sim.Node, _ int) (string, model.Draft) {
		return space, w.draft(index[n.Name()])
	}})
	out := controlResult{rate: curve{name: name}, staleness: curve{name: name}}
	for range controlStart {
		out.record(make([]float64, sc.nodes), make([]float64, sc.nodes), 0)
	}
	before := make([]int, sc.nodes)
	err = w.run(ctx, controlEnd-controlStart, func(t int) {
		if t == halveAt-controlStart {
			w.codec.SetCost(2)
		}
		rates, accepted := make([]float64, sc.nodes), make([]float64, sc.nodes)
		for i, n := range w.sim.Nodes() {
			_, rates[i] = n.Rates()
			n := len(w.log.writers[i].times)
			accepted[i], before[i] = float64(n-before[i]), n
		}
		out.record(rates, accepted, w.lag().max())
	})
	return out, err
}

func (c *controlResult) record(rates, accepted []float64, worst float64) {
	c.rate.values = append(c.rate.values, mean(rates))
	c.staleness.values = append(c.staleness.values, worst)
	c.rates = append(c.rates, rates)
	c.accepted = append(c.accepted, accepted)
}

// capacity is the most that each participant can write (package flowcontrol): 2·budget /
// ((N−1)·T), the budget being halved from halveAt on.
func (sc clusterSize) capacity(t int) float64 {
	budget := float64(sc.budget)
	if t >= halveAt {
		budget /= 2
	}
	return 2 * budget / float64(sc.nodes-1)
}
