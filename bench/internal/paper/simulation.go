package paper

import (
	"context"
	"fmt"
	"maps"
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

// clusterSize holds the parameters of a simulated cluster.
type clusterSize struct {
	nodes  int
	keys   int // per participant
	budget int // updates per direction of an exchange: the paper's MTU
}

// A partnerPolicy selects the partner of each exchange.
type partnerPolicy uint8

const (
	randomPartners    partnerPolicy = iota // as in the paper: uniformly random in each round
	scheduledPartners                      // the engine's own schedule
)

// A simulation is the paper's cluster, running on real engines. Each participant gossips once per
// second, exchanges take no time, and budgets count updates instead of bytes.
type simulation struct {
	clusterSize
	sim      *sim.Sim
	codec    *sim.CountUpdates
	rng      *rand.Rand // for the load
	replicas []clock.Replica
	log      *writeLog
}

// newSimulation returns an idle simulation. flow creates each node's flow controller; if it is nil,
// flow control is off.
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

// now returns the virtual time since the start.
func (s *simulation) now() time.Duration { return s.sim.Now().Sub(s.sim.Start()) }

// draft returns a write to a random key of participant i, and records it in the log.
func (s *simulation) draft(i int) model.Draft {
	key := byte(s.rng.Intn(s.keys))
	s.log.record(i, s.now(), key)
	return model.Draft{Key: []byte{key}}
}

// scheduleWrite makes participant i write once at a random time within the next second.
func (s *simulation) scheduleWrite(i int) {
	at := s.now() + time.Duration(s.rng.Int63n(int64(time.Second)))
	s.sim.At(at, func() {
		if err := s.sim.Write(s.sim.Nodes()[i], slots.Space, s.draft(i)); err != nil {
			panic(fmt.Sprintf("bench: the engine rejected an experiment's write: %v", err))
		}
	})
}

// run runs the simulation until second last. It calls eachSecond at the start of every second,
// including last, to take samples and schedule writes.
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

// lag compares the participants' version vectors with the log.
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

// A writeLog records all writes, to compute how far participants are behind. Participants are
// numbered from 0.
type writeLog struct {
	writers []writer
}

// A writer holds the writes of one participant.
type writer struct {
	times  []time.Duration        // indexed by version − 1
	latest map[byte]clock.Version // latest version of each key
	sorted []clock.Version        // sorted values of latest; nil if they have changed
}

func newWriteLog(n int) *writeLog {
	l := &writeLog{writers: make([]writer, n)}
	for i := range l.writers {
		l.writers[i].latest = make(map[byte]clock.Version)
	}
	return l
}

// record records that participant i wrote a key.
func (l *writeLog) record(i int, now time.Duration, key byte) {
	w := &l.writers[i]
	w.times = append(w.times, now)
	w.latest[key] = clock.Version(len(w.times))
	w.sorted = nil
}

// stale returns the number of this writer's keys that are outdated at a participant that has
// version v.
func (w *writer) stale(v clock.Version) int {
	if w.sorted == nil {
		w.sorted = slices.Sorted(maps.Values(w.latest))
	}
	at, _ := slices.BinarySearch(w.sorted, v+1)
	return len(w.sorted) - at
}

// age returns the age of the first write after version v, or 0 if there is none.
func (w *writer) age(now time.Duration, v clock.Version) time.Duration {
	if int(v) >= len(w.times) {
		return 0
	}
	return now - w.times[v]
}

// A lag describes how far the participants are behind at one moment.
type lag struct {
	stale     float64   // mean number of outdated keys per participant
	staleness []float64 // for each writer, the age in seconds of its oldest write that some participant lacks
}

// max returns the highest staleness of any writer.
func (l lag) max() float64 { return slices.Max(l.staleness) }

// lag computes the lag, given that participant i has the writes of r up to version known(i, r).
func (l *writeLog) lag(now time.Duration, known func(i, r int) clock.Version) lag {
	n := len(l.writers)
	sum, staleness := 0, make([]float64, n)
	for r := range n {
		w := &l.writers[r]
		for i := range n {
			if i == r {
				continue
			}
			v := known(i, r)
			sum += w.stale(v)
			staleness[r] = math.Max(staleness[r], w.age(now, v).Seconds())
		}
	}
	return lag{stale: float64(sum) / float64(n), staleness: staleness}
}
