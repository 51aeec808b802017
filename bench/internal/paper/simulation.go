package paper

import (
	"context"
	"fmt"
	"math"
	"math/rand"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/slots"
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// clusterSize is the size of the paper's cluster, or of a smaller one that behaves alike.
type clusterSize struct {
	nodes  int
	keys   int // of each participant
	budget int // updates per direction of an exchange: the paper's MTU
}

// partnerPolicy says with whom a participant begins an exchange.
type partnerPolicy uint8

const (
	randomPartners    partnerPolicy = iota // the paper's choice: anybody, drawn anew for each round
	scheduledPartners                      // the engine's
)

// simulation is the paper's cluster on real engines: each gossips once per second, an
// exchange takes no time, and budgets count updates.
type simulation struct {
	clusterSize
	sim      *sim.Sim
	codec    *sim.CountUpdates
	rng      *rand.Rand // of the load
	replicas []clock.Replica
	log      *writeLog
}

// newSimulation returns a swarm at rest. flow makes each node's controller; nil: none.
func newSimulation(sc clusterSize, order engine.Order, seed int64, partners partnerPolicy, flow func(node string) flowcontrol.Controller) (*simulation, error) {
	codec := new(sim.CountUpdates)
	s, err := sim.New(sim.Config{
		Seed: seed, Nodes: sc.nodes, Uniform: partners == randomPartners, Check: sim.Off, Remember: -1, Flow: flow,
		Engine: engine.Config{
			Codec: codec, Order: order, Budget: sc.budget,
			Interval: time.Second, MinInterval: time.Second, MaxInterval: time.Second, Timeout: 5 * time.Second,
			Unsafe: engine.Unsafe{Classic: true},
		},
		Models: func() map[string]model.Model { return map[string]model.Model{slots.Space: slots.New()} },
	})
	if err != nil {
		return nil, err
	}
	w := &simulation{clusterSize: sc, sim: s, codec: codec, rng: s.Rand(), log: newWriteLog(sc.nodes)}
	for _, n := range s.Nodes() {
		w.replicas = append(w.replicas, n.Engine().Self())
	}
	return w, nil
}

// now is the time since the start.
func (w *simulation) now() time.Duration { return w.sim.Now().Sub(w.sim.Start()) }

// draft is a write of a participant to a random key of its own.
func (w *simulation) draft(i int) model.Draft {
	key := byte(w.rng.Intn(w.keys))
	w.log.record(i, w.now(), key)
	return model.Draft{Key: []byte{key}}
}

// scheduleWrite lets a participant write once at a random moment of the second that
// begins now.
func (w *simulation) scheduleWrite(i int) {
	at := w.now() + time.Duration(w.rng.Int63n(int64(time.Second)))
	w.sim.At(at, func() {
		if err := w.sim.Write(w.sim.Nodes()[i], slots.Space, w.draft(i)); err != nil {
			panic(fmt.Sprintf("bench: the engine rejected an experiment's write: %v", err))
		}
	})
}

// run runs the swarm from second 0 to last. At the beginning of each it calls
// begin, which samples and says what happens in it.
func (w *simulation) run(ctx context.Context, last int, eachSecond func(t int)) error {
	for t := range last {
		eachSecond(t)
		if err := w.sim.Run(time.Second); err != nil {
			return err
		}
		if err := context.Cause(ctx); err != nil {
			return err
		}
	}
	eachSecond(last)
	return nil
}

// lag compares what the participants know with what was written.
func (w *simulation) lag() lag {
	known := make([]clock.Version, w.nodes*w.nodes)
	for i, n := range w.sim.Nodes() {
		v := n.Engine().Vector()
		for r, id := range w.replicas {
			known[i*w.nodes+r] = v.Version(id)
		}
	}
	return w.log.lag(w.now(), func(i, r int) clock.Version { return known[i*w.nodes+r] })
}

// writeLog is what participants have written, for measuring what others have not
// seen of it. Participants are numbered from 0.
type writeLog struct {
	writers []writer
}

// writer is what one participant has written.
type writer struct {
	times  []time.Duration        // when, by version − 1; ascending
	latest map[byte]clock.Version // of each key
	sorted []clock.Version        // values of latest, ascending; nil: to be made
}

func newWriteLog(n int) *writeLog {
	l := &writeLog{writers: make([]writer, n)}
	for i := range l.writers {
		l.writers[i].latest = make(map[byte]clock.Version)
	}
	return l
}

// record notes that a participant wrote a key, and returns the version.
func (l *writeLog) record(i int, now time.Duration, key byte) clock.Version {
	o := &l.writers[i]
	o.times = append(o.times, now)
	v := clock.Version(len(o.times))
	o.latest[key] = v
	o.sorted = nil
	return v
}

// stale is how many keys of this owner have another value for who knows it up to v.
func (o *writer) stale(v clock.Version) int {
	if o.sorted == nil {
		for _, version := range o.latest {
			o.sorted = append(o.sorted, version)
		}
		slices.Sort(o.sorted)
	}
	at, _ := slices.BinarySearch(o.sorted, v+1)
	return len(o.sorted) - at
}

// age is how long ago the first write after v was, 0 if there is none.
func (o *writer) age(now time.Duration, v clock.Version) time.Duration {
	if int(v) >= len(o.times) {
		return 0
	}
	return now - o.times[v]
}

// lag is what participants have not seen at one moment.
type lag struct {
	stale     float64   // mappings older than the owner's, mean over participants
	staleness []float64 // for each owner the largest staleness at any participant, in seconds
}

// max is the largest staleness of all.
func (l lag) max() float64 { return slices.Max(append([]float64{0}, l.staleness...)) }

// lag compares with what each participant knows: known(i, r) is up to which
// version i knows r.
func (l *writeLog) lag(now time.Duration, known func(i, r int) clock.Version) lag {
	n := len(l.writers)
	sum, worst := 0, make([]float64, n)
	for r := range n {
		o := &l.writers[r]
		for i := range n {
			if i == r {
				continue
			}
			v := known(i, r)
			sum += o.stale(v)
			worst[r] = math.Max(worst[r], o.age(now, v).Seconds())
		}
	}
	return lag{stale: float64(sum) / float64(n), staleness: worst}
}
