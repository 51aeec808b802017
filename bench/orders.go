package main

import (
	"context"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// ordering is an order of experiment 1.
type ordering struct {
	name      string
	reconcile func(ctx context.Context, name string, sc clusterSize, write load, seed int64) (reconcileResult, error)
}

// baselines are the paper's idealised orders, which need synchronised clocks and
// digests as large as the state.
var baselines = []ordering{{"precise-newest", runPrecise(false)}, {"precise-oldest", runPrecise(true)}}

// engineOrders are those of engines.
var engineOrders = []ordering{
	{"depth", runOnEngines(engine.Depth)},
	{"breadth", runOnEngines(engine.Breadth)},
	{"span", runOnEngines(engine.Span)},
	{"hybrid", runOnEngines(engine.Hybrid)},
}

// runOnEngines runs experiment 1 on real engines.
func runOnEngines(order engine.Order) func(context.Context, string, clusterSize, load, int64) (reconcileResult, error) {
	return func(ctx context.Context, name string, sc clusterSize, write load, seed int64) (reconcileResult, error) {
		w, err := newSimulation(sc, order, seed, randomPartners, nil)
		if err != nil {
			return reconcileResult{}, err
		}
		out := newReconcileResult(name)
		err = w.run(ctx, reconcileEnd, func(t int) {
			switch t {
			case 0:
				w.codec.SetCost(0)
			case budgetStart:
				w.codec.SetCost(1)
			}
			out.record(w.lag())
			write(w, writesIn(t))
		})
		return out, err
	}
}

// runPrecise runs experiment 1 on a baseline. Its load is always even.
func runPrecise(oldest bool) func(context.Context, string, clusterSize, load, int64) (reconcileResult, error) {
	return func(ctx context.Context, name string, sc clusterSize, _ load, seed int64) (reconcileResult, error) {
		p, err := sim.NewPrecise(sim.PreciseConfig{Seed: seed, Nodes: sc.nodes, Keys: sc.keys, Oldest: oldest, Rate: float64(writesIn(0))})
		if err != nil {
			return reconcileResult{}, err
		}
		out := newReconcileResult(name)
		for t := range reconcileEnd + 1 {
			if t == budgetStart {
				p.SetBudget(sc.budget)
			}
			l := lag{staleness: make([]float64, sc.nodes)} // here by who has not seen it
			for i := range sc.nodes {
				l.stale += float64(p.Stale(i)) / float64(sc.nodes)
				l.staleness[i] = p.Staleness(i).Seconds()
			}
			out.record(l)
			p.SetRate(float64(writesIn(t + 1))) // the second that begins now is planned already
			p.Run(time.Second)
			if err := context.Cause(ctx); err != nil {
				return reconcileResult{}, err
			}
		}
		return out, nil
	}
}
