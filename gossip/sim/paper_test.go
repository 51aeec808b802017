//go:build long

package sim_test

import (
	"flag"
	"math"
	"math/rand"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// fleet is a cluster with flow control in the paper's setup (§4). Each node gossips once per second
// with a uniformly random peer, exchanges take no time, budgets count updates, deltas use depth
// order, and every node writes as fast as it is allowed to.
type fleet struct {
	*sim.Sim
	t       testing.TB
	codec   *sim.CountUpdates
	nodes   []*sim.Node
	budget  int
	written map[*sim.Node][]keyWrite // indexed by version − 1
	seen    map[[2]*sim.Node]int     // by reader and writer: the number of leading writes known to be seen
}

type keyWrite struct {
	key byte
	at  time.Time
}

func newFleet(t testing.TB, n, budget int, control func() flowcontrol.Controller) *fleet {
	t.Helper()
	w := &fleet{t: t, codec: new(sim.CountUpdates), budget: budget, written: map[*sim.Node][]keyWrite{}, seen: map[[2]*sim.Node]int{}}
	s := start(t, sim.Config{
		Seed: 1, Nodes: n, Uniform: true, Check: sim.Off, Remember: -1,
		Flow:   func(string) flowcontrol.Controller { return control() },
		Models: func() map[string]model.Model { return map[string]model.Model{"s": ownKeys{}} },
		Engine: engine.Config{
			Codec: w.codec, Order: engine.Depth, Budget: budget,
			Interval: time.Second, MinInterval: time.Second, MaxInterval: time.Second,
			Unsafe: engine.Unsafe{Classic: true},
		},
	})
	w.Sim, w.nodes = s, s.Nodes()
	s.Load(sim.Load{Throttled: true, Draft: func(rng *rand.Rand, n *sim.Node, _ int) (string, model.Draft) {
		return "s", w.draft(n, byte(rng.Intn(64)))
	}})
	return w
}

// draft returns a write to a key of node n, and records it.
func (w *fleet) draft(n *sim.Node, key byte) model.Draft {
	w.written[n] = append(w.written[n], keyWrite{key, w.Now()})
	return model.Draft{Key: []byte{key}}
}

// desire sets the desired rate of the given nodes.
func (w *fleet) desire(rate float64, nodes ...*sim.Node) {
	for _, n := range nodes {
		n.SetDesired(rate)
	}
}

// halve halves the budget of all nodes.
func (w *fleet) halve() {
	w.codec.SetCost(2)
	w.budget /= 2
}

// until runs the fleet until the given number of seconds after its start. If each is not nil, it is
// called after every second.
func (w *fleet) until(seconds int, each func()) {
	w.t.Helper()
	for w.Now().Before(w.Start().Add(time.Duration(seconds) * time.Second)) {
		must(w.t, w.Run(time.Second))
		if each != nil {
			each()
		}
	}
}

// capacity returns the highest write rate per node that the budget can sustain.
func (w *fleet) capacity() float64 { return 2 * float64(w.budget) / float64(len(w.nodes)-1) }

// rates returns the mean of the nodes' maximum rates, and Jain's fairness index, which is 1 if all
// rates are equal and 1/n if one node has everything.
func (w *fleet) rates(nodes []*sim.Node) (mean, jain float64) {
	var sum, squares float64
	for _, n := range nodes {
		_, tau := n.Rates()
		sum += tau
		squares += tau * tau
	}
	n := float64(len(nodes))
	return sum / n, sum * sum / (n * squares)
}

// staleness returns the age in seconds of the oldest write that some node has not seen, either
// directly or through a later write to the same key. It does not use version vectors, which advance
// past an overwritten write while its key is still stale.
func (w *fleet) staleness() (oldest float64) {
	for _, n := range w.nodes {
		held := n.Model("s").(ownKeys)
		for _, o := range w.nodes {
			owner := o.Engine().Self()
			pair := [2]*sim.Node{n, o}
			for _, write := range w.written[o][w.seen[pair]:] {
				u := held[slot{owner, write.key}]
				if u == nil || u.Version <= clock.Version(w.seen[pair]) {
					oldest = max(oldest, w.Now().Sub(write.at).Seconds())
					break
				}
				w.seen[pair]++
			}
		}
	}
	return oldest
}

// A key is stale from its first unseen write, even if a later write replaced that one at the sender.
func TestFleetStalenessIsByKey(t *testing.T) {
	w := newFleet(t, 2, 1, func() flowcontrol.Controller { return new(flowcontrol.AIMD) })
	writer, reader := w.nodes[0], w.nodes[1]
	must(t, w.Write(writer, "s", w.draft(writer, 'a')))
	must(t, w.Run(time.Millisecond))
	for _, key := range []byte("bca") {
		must(t, w.Write(writer, "s", w.draft(writer, key)))
	}
	must(t, w.Until(time.Minute, "the reader has b", func() bool { return reader.Vector().Version(writer.Engine().Self()) >= 2 }))
	if got, want := w.staleness(), w.Now().Sub(w.Start()).Seconds(); got != want {
		t.Errorf("staleness = %v s, want %v s, the age of the first write", got, want)
	}
}

// writes returns the average number of writes per second since the given time.
func (w *fleet) writes(since time.Time) float64 {
	count := 0
	for _, all := range w.written {
		for _, write := range all {
			if !write.at.Before(since) {
				count++
			}
		}
	}
	return float64(count) / w.Now().Sub(since).Seconds()
}

// ownKeys is a model in which each writer has its own keys. An update supersedes its writer's
// previous update of the key.
type ownKeys map[slot]*model.Update

type slot struct {
	replica clock.Replica
	key     byte
}

func (o ownKeys) Apply(u *model.Update) model.Effect {
	s := slot{u.Replica, u.Key[0]}
	old := o[s]
	o[s] = u
	if old == nil {
		return model.Effect{}
	}
	return model.Effect{Superseded: []*model.Update{old}}
}

func (o ownKeys) Discard(u *model.Update) { delete(o, slot{u.Replica, u.Key[0]}) }

func (o ownKeys) Supersedes(a, b *model.Update) bool {
	return a.Replica == b.Replica && a.Key[0] == b.Key[0] && a.Version > b.Version
}

func mean(all []float64) float64 {
	sum := 0.0
	for _, v := range all {
		sum += v
	}
	return sum / float64(len(all))
}

// relativeError returns the difference between got and want as a fraction of want.
func relativeError(got, want float64) float64 { return math.Abs(got-want) / want }

var large = flag.Bool("large", false, "also run the flow control experiments with the paper's 64 and 128 nodes")

// experiment holds the results of the paper's experiment 2 (§4), by second. From second 15, every
// node wants to write more than it can. At second 90, the budget is halved. The command "bench
// paper" plots the same experiment.
type experiment struct {
	capacity, mean, jain, stale [181]float64
}

func experimentTwo(t *testing.T, nodes, budget int, control func() flowcontrol.Controller) (x experiment) {
	w := newFleet(t, nodes, budget, control)
	w.until(15, nil)
	w.desire(math.Inf(1), w.nodes...)
	second := 15
	sample := func() {
		second++
		x.capacity[second] = w.capacity()
		x.mean[second], x.jain[second] = w.rates(w.nodes)
		x.stale[second] = w.staleness()
	}
	w.until(90, sample)
	w.halve()
	w.until(180, sample)
	return x
}

// settled returns the number of seconds from the halving until the rate stays above 90% of its
// final value.
func (x *experiment) settled() int {
	end := mean(x.mean[150:])
	for s := 180; s > 90; s-- {
		if x.mean[s] < 0.9*end {
			return s - 90
		}
	}
	return 0
}

// fleetSizes returns the cluster sizes to test: a small one, whose budget is scaled to give about
// the same capacity per node as the paper's 64 nodes, and with -large, the paper's own sizes.
func fleetSizes(small int) (nodes []int) {
	if *large {
		return []int{small, 64, 128}
	}
	return []int{small}
}

func budgetOf(nodes int) int { return min(100, nodes*100/64) }

// This is the paper's experiment 1 (§3). Under a load peak, precise-newest leaves fewer keys stale
// than precise-oldest, but for longer. Few keys are stale before the peak, and none once writes
// stop.
func TestPrecise(t *testing.T) {
	type figures struct{ steady, peak, end, staleness float64 }
	measure := func(oldest bool) (f figures) {
		const nodes = 32
		p, err := sim.NewPrecise(sim.PreciseConfig{Seed: 1, Nodes: nodes, Keys: 64, Oldest: oldest, Rate: 1})
		must(t, err)
		stale := func() float64 {
			sum := 0
			for i := range nodes {
				sum += p.Stale(i)
			}
			return float64(sum) / nodes
		}
		p.At(15*time.Second, func() { p.SetBudget(20) })
		p.At(25*time.Second, func() { f.steady = stale(); p.SetRate(2) })
		p.At(75*time.Second, func() { f.peak = stale(); p.SetRate(1) })
		p.At(100*time.Second, func() {
			for i := range nodes {
				f.staleness = max(f.staleness, p.Staleness(i).Seconds())
			}
		})
		p.At(120*time.Second, func() { p.SetRate(0) })
		p.Run(4 * time.Minute)
		f.end = stale()
		return f
	}
	newest, oldest := measure(false), measure(true)
	t.Logf("newest first %.0f, oldest first %.0f", newest, oldest)
	if newest.peak < 2*newest.steady || oldest.peak < 1.2*newest.peak {
		t.Errorf("stale keys at the peak: newest first %.0f, oldest first %.0f, before the peak %.0f; want oldest ≥ 1.2 × newest and newest ≥ 2 × before", newest.peak, oldest.peak, newest.steady)
	}
	if newest.staleness < 1.2*oldest.staleness {
		t.Errorf("staleness after the peak: newest first %.0f s, oldest first %.0f s; want newest ≥ 1.2 × oldest", newest.staleness, oldest.staleness)
	}
	if newest.end != 0 || oldest.end != 0 {
		t.Errorf("two minutes after the last write, %.1f and %.1f keys are stale, want 0", newest.end, oldest.end)
	}
}

// An exchange carries no more than its budget, in the configured order.
func TestPreciseOrder(t *testing.T) {
	for _, oldest := range []bool{false, true} {
		p, err := sim.NewPrecise(sim.PreciseConfig{Seed: 3, Nodes: 2, Keys: 100_000, Oldest: oldest, Rate: 100, Budget: 10})
		must(t, err)
		last := 0
		for range 200 {
			p.Run(50 * time.Millisecond)
			if n := p.Stale(0); n < last-20 {
				t.Fatalf("oldest first %t: stale keys fell from %d to %d, want a drop of at most 20", oldest, last, n)
			} else {
				last = n
			}
		}
		wait := p.Staleness(0)
		if oldest == (wait > 9*time.Second) {
			t.Errorf("oldest first %t: staleness after 10 s = %v, want more than 9 s only with newest first", oldest, wait)
		}
	}
}

func TestPreciseConfig(t *testing.T) {
	for _, cfg := range []sim.PreciseConfig{{}, {Nodes: 1, Keys: 1}, {Nodes: 2}, {Nodes: 2, Keys: 1, Interval: -1}} {
		if _, err := sim.NewPrecise(cfg); err == nil {
			t.Errorf("NewPrecise(%+v) succeeded, want an error", cfg)
		}
	}
}
