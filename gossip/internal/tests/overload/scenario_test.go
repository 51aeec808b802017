//go:build long

package overload

import (
	"math/rand/v2"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// An event is the cause of a backlog.
type event string

const (
	bulkImport event = "import"
	outage     event = "outage"
	longOutage event = "long outage" // longer than RemoveAfter
	join       event = "join"
	restart    event = "restart"
	lostBridge event = "lost bridge" // in a cluster without zones, any node
	dip        event = "dip"         // to a tenth of the capacity
)

var events = []event{bulkImport, outage, longOutage, join, restart, lostBridge, dip}

const (
	kB   = 1000
	mbit = 125 * kB // in bytes per second

	// updateOverhead is the bytes that a write is assumed to need beyond its value.
	updateOverhead = 64
	// reconnectTime is the time allowed in addition to the transfer of the backlog.
	reconnectTime = 15 * time.Second
	// warmUp is how long the writers run before the event.
	warmUp = 10 * time.Second
	// shortRemoveAfter is Config.RemoveAfter in runs with a long outage.
	shortRemoveAfter = 15 * time.Second
)

// A mix holds the relative frequencies of the kinds of writes.
type mix struct{ inserts, overwrites, deletes, ttls int }

// A scenario describes one run.
//
// With several zones, each zone has one line, which its nodes share. With one, each node has its
// own line. A line that must send several copies of an update is that many times faster than
// capacity.
//
// With pairLines, three zones have a line for each pair instead, and one writer each. As the manual
// requires, a line is sized for the writes of two zones, so its bandwidth is two thirds of capacity.
// At the highest load, each zone's writes then take a quarter of a line.
type scenario struct {
	seed     uint64
	zones    []int   // the number of nodes in each
	capacity int     // the bytes of writes per second that the lines can deliver to all nodes
	load     float64 // the share of that capacity that the writers use together
	delay    time.Duration
	writers  int
	size     int // of a value, in bytes
	mix      mix
	group    bool // the data is in a group, which all nodes join
	device   bool // two new devices sync after the event, each over a line of its own

	pairLines bool

	event  event
	length time.Duration // how long the event lasts, or an import would take on idle lines
}

func pick[T any](rng *rand.Rand, all ...T) T { return all[rng.IntN(len(all))] }

func randomScenario(seed uint64) scenario {
	rng := rand.New(rand.NewPCG(seed, 0))
	s := scenario{
		seed:     seed,
		zones:    make([]int, pick(rng, 1, 2, 2, 2, 3)),
		capacity: pick(rng, 1, 2, 2, 5, 20) * mbit,
		load:     pick(rng, 0.15, 0.3, 0.4, 0.5),
		delay:    time.Duration(pick(rng, 2, 20, 20, 60)) * time.Millisecond,
		writers:  pick(rng, 1, 1, 2, 3),
		group:    rng.IntN(6) == 0,
		device:   rng.IntN(5) == 0,
		event:    events[seed%uint64(len(events))],
		length:   time.Duration(6+rng.IntN(25)) * time.Second,
	}

	// The few default runs all have a high load, and zones of several nodes.
	nodes := fixture.Size(8, 3+rng.IntN(pick(rng, 6, 10, 10, 38)))
	s.load = fixture.Size(0.5, s.load)
	for i := range nodes {
		zone := i
		if i >= len(s.zones) {
			zone = rng.IntN(len(s.zones))
		}
		s.zones[zone]++
	}
	s.writers = min(s.writers, nodes-2)

	// These limits save processor time and memory.
	s.capacity = min(s.capacity, fixture.Size(mbit, 200*mbit/nodes))
	s.size = max(pick(rng, 200, 2*kB, 10*kB, 10*kB, 60*kB), int(s.rate())*nodes/fixture.Size(50, 2000))

	s.mix = mix{
		inserts:    pick(rng, 1, 4),
		overwrites: pick(rng, 0, 0, 2, 20),
		deletes:    pick(rng, 0, 0, 1),
		ttls:       pick(rng, 0, 0, 3),
	}
	if s.event == longOutage {
		s.length += 3 * shortRemoveAfter
		s.mix.deletes = 1
	}

	// With a line for each pair, a repair takes so long that a new device can record doubts, which
	// block Await and Confirm; see "Owed deletes" in exceptions.md.
	deviceMeetsRepair := s.device && s.event == longOutage
	hasBystanders := nodes >= 5 // some events need two nodes that don't write
	if len(s.zones) == 3 && hasBystanders && !deviceMeetsRepair && rng.IntN(2) == 0 {
		s.pairLines = true
		s.writers = 3
	}
	return s
}

func (s scenario) isZoned() bool { return len(s.zones) > 1 }

// rate returns the bytes that all writers together write per second.
func (s scenario) rate() float64 { return s.load * float64(s.capacity) }

// pause returns the time between two writes of one writer.
func (s scenario) pause() time.Duration {
	return seconds(float64(s.writers*(s.size+updateOverhead)) / s.rate())
}

// copies returns how many copies of an update its writer's line must carry.
func (s scenario) copies() int {
	switch {
	case s.isZoned():
		return len(s.zones) - 1
	case s.event == join:
		return s.zones[0]
	}
	return s.zones[0] - 1
}

// backlog returns the bytes that may have to cross a line when the event ends.
func (s scenario) backlog() float64 {
	switch s.event {
	case bulkImport:
		return float64(s.capacity) * s.length.Seconds()
	case join, restart:
		return s.rate() * (warmUp + s.length).Seconds()
	case lostBridge:
		return s.rate() * detectAfter.Seconds()
	}
	return s.rate() * s.length.Seconds()
}

// allowance returns how long a backlog of the given bytes may take to drain.
func (s scenario) allowance(backlog float64) time.Duration {
	spare := float64(s.capacity) - s.rate()
	return seconds(3*backlog/spare) + reconnectTime
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// stored returns the bytes that have been written when the event ends, which a new device lacks.
func (s scenario) stored() float64 {
	if s.event == join || s.event == restart {
		return s.backlog()
	}
	return s.backlog() + s.rate()*warmUp.Seconds()
}
