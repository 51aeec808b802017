package paper

import (
	"context"
	"fmt"
	"math/rand"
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
	readers  []*reader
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
		Models: func() map[string]model.Model { return map[string]model.Model{slots.Space: newReader()} },
	})
	if err != nil {
		return nil, err
	}
	w := &simulation{clusterSize: size, sim: simulator, codec: codec, rng: simulator.Rand(), log: newWriteLog(size.nodes)}
	for _, n := range simulator.Nodes() {
		w.replicas = append(w.replicas, n.Engine().Self())
		w.readers = append(w.readers, n.Model(slots.Space).(*reader))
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

// lag compares the participants' keys with the log.
func (s *simulation) lag() lag {
	return s.log.lag(s.now(), func(i, w int) *keyVersions { return s.readers[i].versions(s.replicas[w]) })
}
