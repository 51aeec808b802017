package paper

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/slots"
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	spreadDelay   = 5 * time.Millisecond // one-way network delay
	spreadTimeout = time.Minute          // far longer than any cluster size needs
)

// An arrivalCounter is a model that increments a shared count when its node receives the first
// update of a replica.
type arrivalCounter struct {
	count *int
	known map[clock.Replica]bool
}

// Apply implements model.Model.
func (h *arrivalCounter) Apply(u *model.Update) model.Effect {
	if !h.known[u.Replica] {
		h.known[u.Replica] = true
		*h.count++
	}
	return model.Effect{}
}

// Discard implements model.Model.
func (h *arrivalCounter) Discard(*model.Update) {}

// Supersedes implements model.Model.
func (h *arrivalCounter) Supersedes(a, b *model.Update) bool { return false }

// spreadTime returns how long one update takes to reach all of n engines that gossip once per
// second without a budget.
func spreadTime(ctx context.Context, n int, seed int64) (time.Duration, error) {
	count := 0
	s, err := sim.New(sim.Config{
		Seed: seed, Nodes: n, Uniform: true, Check: sim.Off, Remember: -1,
		Link: sim.Link{Delay: sim.Constant(spreadDelay)},
		Engine: engine.Config{
			Codec: new(sim.CountUpdates), Interval: time.Second, MinInterval: time.Second, MaxInterval: time.Second,
			Timeout: 5 * time.Second, Unsafe: engine.Unsafe{Classic: true},
		},
		Models: func() map[string]model.Model {
			return map[string]model.Model{slots.Space: &arrivalCounter{count: &count, known: make(map[clock.Replica]bool)}}
		},
	})
	if err != nil {
		return 0, err
	}
	// Write after the first second, in which the nodes start their rounds at random offsets.
	at := time.Second + time.Duration(s.Rand().Int63n(int64(time.Second)))
	s.At(at, func() { err = s.Write(s.Nodes()[0], slots.Space, model.Draft{Key: []byte{0}}) })
	if e := s.Until(spreadTimeout, "all nodes have the update", func() bool { return err != nil || count == n || ctx.Err() != nil }); e != nil {
		return 0, fmt.Errorf("bench: an update did not reach all %d nodes within %v: %w", n, spreadTimeout, e)
	}
	return s.Now().Sub(s.Start()) - at, cmp.Or(err, context.Cause(ctx))
}

const spreadLawName = "0.81·ln N + 0.6"

// spreadLaw returns the number of rounds that the literature predicts for n nodes.
func spreadLaw(n int) float64 { return 0.81*math.Log(float64(n)) + 0.6 }

// spreadTimes calls spreadTime with consecutive seeds, and returns the times in seconds.
func spreadTimes(ctx context.Context, n, runs int, seed int64) ([]float64, error) {
	var times []float64
	for i := range runs {
		d, err := spreadTime(ctx, n, seed+int64(i))
		if err != nil {
			return nil, err
		}
		times = append(times, d.Seconds())
	}
	return times, nil
}

// printSpread prints the spread experiment and returns its target.
func (p *experiments) printSpread(w io.Writer) []report.Target {
	t := report.Table{
		Title:  fmt.Sprintf("Spread of one update: gossip rounds until all nodes have it (no budget, %d runs per row)", p.seeds),
		Header: []string{"nodes (N)", "expected: " + spreadLawName, "lower quartile", "median", "upper quartile", "median vs. expected"},
	}
	maxDeviation := 0.0
	for i, n := range p.spread {
		times := p.spreadTimes[i]
		median, law := report.Quantile(times, 0.5), spreadLaw(n)
		maxDeviation = math.Max(maxDeviation, math.Abs(median-law))
		t.Add(report.Fixed(n, 0), report.Fixed(law, 2), report.Fixed(report.Quantile(times, 0.25), 2), report.Fixed(median, 2), report.Fixed(report.Quantile(times, 0.75), 2), report.Deviation(median, law))
	}
	t.Print(w)
	return []report.Target{report.AtMost("spread: median's distance from "+spreadLawName, maxDeviation, 0.5, 2, " rounds")}
}

func (p *experiments) spreadFigure() figure {
	s := dataset{xName: "nodes", curves: []curve{{name: "median"}, {name: "lower quartile"}, {name: "upper quartile"}, {name: spreadLawName}}}
	for i, n := range p.spread {
		s.xs = append(s.xs, float64(n))
		for j, v := range []float64{report.Quantile(p.spreadTimes[i], 0.5), report.Quantile(p.spreadTimes[i], 0.25), report.Quantile(p.spreadTimes[i], 0.75), spreadLaw(n)} {
			s.curves[j].values = append(s.curves[j].values, v)
		}
	}
	return figure{name: "spread", title: "Spread of one update to all nodes", xLabel: "nodes", yLabel: "time (rounds)", data: s, logX: true, legend: corner{left: true}}
}
