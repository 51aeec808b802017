package sim

import (
	"math"
	"math/rand"
	"sort"
	"strconv"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Load describes a write workload. Fields take their default when they are zero.
type Load struct {
	// Rate is the total number of writes per second across all writers.
	Rate float64
	// PerNode is the average number of writes per second for each writer. It applies if Rate is 0.
	PerNode float64
	// Nodes names the writers. The default is all nodes, including those that join later.
	Nodes []string
	// Weight returns the relative share of the i-th writer; see [Zipf]. The default is equal
	// shares.
	Weight func(i int) float64
	// Until is when the load ends, measured from the start of the simulation. By default, it never
	// ends.
	Until time.Duration
	// Burst makes the load intermittent. By default, it is continuous.
	Burst Burst
	// Paced makes each node write its share of the rate in every second, at uniformly random
	// instants, as in the paper. By default, writes follow a Poisson process.
	Paced bool
	// Throttled makes each node write at the lower of its desired and maximum rates, regardless of
	// Rate. It implies Paced, and has no effect without Config.Flow.
	Throttled bool
	// Draft returns a node's i-th write, counting from 0. The default sets one of 16 keys in the
	// first space.
	Draft func(rng *rand.Rand, n *Node, i int) (space string, d model.Draft)
	// Write, if not nil, is called in place of Draft and performs the write itself, through
	// [Sim.Write] or the node's models. Its error is ignored, because writes may be rejected.
	Write func(rng *rand.Rand, n *Node, i int) error
}

// Burst makes a load alternate between writing for On and pausing for Off, starting when the load
// begins. The zero value never pauses.
type Burst struct{ On, Off time.Duration }

// Zipf returns a Load.Weight function that gives the i-th node the weight 1/(i+1)^exponent, so that
// a few nodes make most of the writes.
func Zipf(exponent float64) func(i int) float64 {
	return func(i int) float64 { return math.Pow(float64(i+1), -exponent) }
}

// loadGenerator runs a Load.
type loadGenerator struct {
	Load
	sim        *Sim
	rng        *rand.Rand
	begin      time.Duration
	cumWeights []float64 // cumulative weights of the writers
	writes     []int     // number of writes so far, by writer
	credit     []float64 // fractional writes carried over to the next second, if Paced
}

// Load starts a workload now. Several workloads can run at once.
func (s *Sim) Load(l Load) {
	if l.Until == 0 {
		l.Until = never
	}
	if l.Draft == nil {
		l.Draft = s.defaultDraft
	}
	throttled := l.Throttled && s.cfg.Flow != nil
	w := &loadGenerator{Load: l, sim: s, begin: s.now, rng: splitMix(s.seeds.Uint64()).rand()}
	w.Throttled = throttled
	if l.Paced || throttled {
		w.scheduleSecond()
	} else {
		w.scheduleNext()
	}
}

// defaultDraft sets one of 16 keys.
func (s *Sim) defaultDraft(rng *rand.Rand, n *Node, i int) (string, model.Draft) {
	return s.spaces[0], model.Draft{Key: strconv.AppendInt([]byte("k"), rng.Int63n(16), 10), Value: strconv.AppendInt(nil, int64(i), 10)}
}

// writers returns the number of writers, and extends the per-writer slices to nodes that have
// joined.
func (w *loadGenerator) writers() int {
	n := len(w.Nodes)
	if w.Nodes == nil {
		n = len(w.sim.nodes)
	}
	sum := 0.0
	if len(w.cumWeights) > 0 {
		sum = w.cumWeights[len(w.cumWeights)-1]
	}
	for i := len(w.cumWeights); i < n; i++ {
		weight := 1.0
		if w.Weight != nil {
			weight = w.Weight(i)
		}
		sum += max(weight, 0)
		w.cumWeights = append(w.cumWeights, sum)
	}
	w.writes = append(w.writes, make([]int, n-len(w.writes))...)
	w.credit = append(w.credit, make([]float64, n-len(w.credit))...)
	return n
}

// writer returns the i-th writer, or nil if it has not joined.
func (w *loadGenerator) writer(i int) *Node {
	if w.Nodes != nil {
		return w.sim.Node(w.Nodes[i])
	}
	return w.sim.nodes[i]
}

// rate returns the total writes per second of n writers.
func (w *loadGenerator) rate(n int) float64 {
	if n == 0 || w.cumWeights[n-1] == 0 {
		return 0
	}
	if w.Rate > 0 {
		return w.Rate
	}
	return w.PerNode * float64(n)
}

// pauseLeft returns the time until the next burst, or 0 during a burst.
func (w *loadGenerator) pauseLeft() time.Duration {
	if w.Burst.On <= 0 || w.Burst.Off <= 0 {
		return 0
	}
	period := w.Burst.On + w.Burst.Off
	if in := (w.sim.now - w.begin) % period; in >= w.Burst.On {
		return period - in
	}
	return 0
}

// scheduleNext schedules the next write of a Poisson process.
func (w *loadGenerator) scheduleNext() {
	if d := w.pauseLeft(); d > 0 {
		w.after(d, w.scheduleNext)
		return
	}
	rate := w.rate(w.writers())
	if rate <= 0 {
		w.after(time.Second, w.scheduleNext) // a writer may have joined by then
		return
	}
	d := w.rng.ExpFloat64() / rate * float64(time.Second)
	w.after(time.Duration(min(d, float64(never/4))), func() {
		if w.pauseLeft() == 0 && w.writers() > 0 {
			w.write(w.choose())
		}
		w.scheduleNext()
	})
}

// choose returns the index of a random writer, chosen by weight.
func (w *loadGenerator) choose() int {
	x := w.rng.Float64() * w.cumWeights[len(w.cumWeights)-1]
	return min(sort.Search(len(w.cumWeights), func(i int) bool { return w.cumWeights[i] > x }), len(w.cumWeights)-1)
}

// scheduleSecond spreads the next second's writes over that second, and then runs again.
func (w *loadGenerator) scheduleSecond() {
	w.after(time.Second, w.scheduleSecond)
	if w.pauseLeft() > 0 {
		return
	}
	n := w.writers()
	total := w.rate(n)
	if total == 0 && !w.Throttled {
		return
	}
	for i := range n {
		w.credit[i] += w.share(i, total)
		for ; w.credit[i] >= 1; w.credit[i]-- {
			w.after(time.Duration(w.rng.Int63n(int64(time.Second))), func() { w.write(i) })
		}
	}
}

// share returns how many writes per second the i-th writer makes.
func (w *loadGenerator) share(i int, total float64) float64 {
	if w.Throttled {
		if n := w.writer(i); n != nil {
			return min(n.Rates())
		}
		return 0
	}
	weight := w.cumWeights[i]
	if i > 0 {
		weight -= w.cumWeights[i-1]
	}
	return total * weight / w.cumWeights[len(w.cumWeights)-1]
}

// write performs one write on the i-th writer, if it is running.
func (w *loadGenerator) write(i int) {
	n := w.writer(i)
	if n == nil || n.state != running {
		return
	}
	k := w.writes[i]
	w.writes[i]++
	if w.Load.Write != nil {
		_ = w.Load.Write(w.rng, n, k)
		return
	}
	space, d := w.Draft(w.rng, n, k)
	_ = w.sim.Write(n, space, d) // writes may be rejected
}

// after schedules do to run after d, unless the load has ended by then.
func (w *loadGenerator) after(d time.Duration, do func()) {
	if at := w.sim.now + d; at < w.Until {
		w.sim.At(at, do)
	}
}
