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
func newSimulation(size clusterSize, order engine.Order, seed int64, partners partnerPolicy, flow func(node string) flowcontrol.Controller) (*simulation, error) {
	codec := new(sim.CountUpdates)
	simulator, err := sim.New(sim.Config{
		Seed: seed, Nodes: size.nodes, Uniform: partners == randomPartners, Check: sim.Off, Remember: -1, Flow: flow,
		Engine: engine.Config{
			Codec: codec, Order: order, Budget: size.budget,
			Interval: time.Second, MinInterval: time.Second, MaxInterval: time.Second, Timeout: 5 * time.Second,
			Unsafe: engine.Unsafe{Classic: true},
		},
		Models: func() map[string]model.Model { return map[string]model.Model{slots.Space: slots.New()} },
	})
	if err != nil {
		return nil, err
	}
	w := &simulation{clusterSize: size, sim: simulator, codec: codec, rng: simulator.Rand(), log: newWriteLog(size.nodes)}
	for _, n := range simulator.Nodes() {
		w.replicas = append(w.replicas, n.Engine().Self())
	}
	return w, nil
}

// now is the time since the start.
func (s *simulation) now() time.Duration { return s.sim.Now().Sub(s.sim.Start()) }

// draft is a write of a participant to a random key of its own.
func (s *simulation) draft(i int) model.Draft {
	key := byte(s.rng.Intn(s.keys))
	s.log.record(i, s.now(), key)
	return model.Draft{Key: []byte{key}}
}

// scheduleWrite lets a participant write once at a random moment of the second that
// begins now.
func (s *simulation) scheduleWrite(i int) {
	at := s.now() + time.Duration(s.rng.Int63n(int64(time.Second)))
	s.sim.At(at, func() {
		if err := s.sim.Write(s.sim.Nodes()[i], slots.Space, s.draft(i)); err != nil {
			panic(fmt.Sprintf("bench: the engine rejected an experiment's write: %v", err))
		}
	})
}

// run runs the swarm from second 0 to last. At the beginning of each it calls
// begin, which samples and says what happens in it.
func (s *simulation) run(ctx context.Context, last int, eachSecond func(t int)) error {
	for t := range last {
		eachSecond(t)
		if err := s.sim.Run(time.Second); err != nil {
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
func (s *simulation) lag() lag {
	known := make([]clock.Version, s.nodes*s.nodes)
	for i, n := range s.sim.Nodes() {
		v := n.Engine().Vector()
		for r, id := range s.replicas {
			known[i*s.nodes+r] = v.Version(id)
		}
	}
	return s.log.lag(s.now(), func(i, r int) clock.Version { return known[i*s.nodes+r] })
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
	w := &l.writers[i]
	w.times = append(w.times, now)
	v := clock.Version(len(w.times))
	w.latest[key] = v
	w.sorted = nil
	return v
}

// stale is how many keys of this owner have another value for who knows it up to v.
func (w *writer) stale(v clock.Version) int {
	if w.sorted == nil {
		for _, version := range w.latest {
			w.sorted = append(w.sorted, version)
		}
		slices.Sort(w.sorted)
	}
	at, _ := slices.BinarySearch(w.sorted, v+1)
	return len(w.sorted) - at
}

// age is how long ago the first write after v was, 0 if there is none.
func (w *writer) age(now time.Duration, v clock.Version) time.Duration {
	if int(v) >= len(w.times) {
		return 0
	}
	return now - w.times[v]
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
		w := &l.writers[r]
		for i := range n {
			if i == r {
				continue
			}
			v := known(i, r)
			sum += w.stale(v)
			worst[r] = math.Max(worst[r], w.age(now, v).Seconds())
		}
	}
	return lag{stale: float64(sum) / float64(n), staleness: worst}
}
