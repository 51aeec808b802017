package processes

import (
	"context"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/scale/processes/node"
)

const (
	minLossInterval = 15 * time.Second // normally enough to detect the previous loss
	writeInterval   = 100 * time.Millisecond
	maxWriters      = 30

	lateAfter   = 500 * time.Millisecond
	rerouteTime = 4 * time.Second // the longest interval between a node's rounds
)

// silence suspends nodes one after another. It is also a load, in which the other nodes take turns
// writing new keys.
type silence struct {
	fleet   *fleet
	losses  int
	writes  int
	timeout time.Duration

	victims  []int      // in the order of their suspension
	healthy  []*process // the nodes that are never suspended
	firstKey int
	lost     []time.Time
}

// A delivery describes how long writes took to reach all healthy nodes.
type delivery struct {
	Losses    int           `json:"losses"`
	Writes    int           `json:"writes"`
	Late      int           `json:"late"`       // slower than lateAfter
	StillLate int           `json:"still_late"` // of those, written over rerouteTime after the latest loss
	Median    report.Number `json:"median_s"`
	Slowest   report.Number `json:"slowest_s"`
	Missing   int           `json:"missing"` // never reached some healthy node
}

// silencePhase returns a phase that suspends nodes. The pause is the load's warm-up.
func (o options) silencePhase(f *fleet) phase {
	minority := (o.nodes - 1) / 2
	losses := max(1, min(int(o.load/minLossInterval), minority))

	p := phase{name: "silence", pause: o.settle, window: o.load, steps: losses}
	p.interval = o.load / time.Duration(losses)
	s := &silence{fleet: f, losses: losses, writes: int((p.pause + p.window) / writeInterval), timeout: o.timeout}
	p.step = s.suspend
	if f.hasData {
		p.load = s
	}
	return p
}

// chooseVictims picks the nodes to suspend, unless it has done so. They never include the seed.
func (s *silence) chooseVictims() {
	if s.victims == nil {
		s.victims = spread(s.fleet.members()[1:], s.losses)
	}
}

func (s *silence) suspend(_ context.Context, i int) error {
	s.chooseVictims()
	s.lost = append(s.lost, time.Now())
	return s.fleet.suspend(s.victims[i])
}

func (s *silence) prepare(context.Context) (schedule, error) {
	s.chooseVictims()
	isVictim := func(index int) bool { return slices.Contains(s.victims, index) }
	s.healthy = s.fleet.processes(slices.DeleteFunc(s.fleet.members(), isVictim))
	for _, p := range s.healthy {
		if err := p.send(node.Watch, 0); err != nil {
			return schedule{}, err
		}
	}

	s.firstKey = s.fleet.newKeys(s.writes)
	writers := spread(s.healthy, maxWriters)
	send := func(i int) error { return writers[i%len(writers)].send(node.Set, s.firstKey+i) }
	return schedule{count: s.writes, interval: writeInterval, send: send}, nil
}

// finish measures from the first loss, which is at the start of the window.
func (s *silence) finish(ctx context.Context, sent []time.Time, _ time.Time, r *result) error {
	_, err := s.fleet.await(ctx, s.timeout, func() bool {
		var arrivals []map[int]time.Time
		for _, p := range s.healthy {
			arrivals = append(arrivals, arrivalTimes(p.reported(node.Arrived), s.firstKey))
		}
		r.Delivery = summarizeDelivery(sent, s.lost, arrivals, time.Now())
		return r.Delivery.Missing == 0
	})
	return err
}

// arrivalTimes returns when a node first showed each write. Write 0 has the key firstKey.
func arrivalTimes(events []node.Event, firstKey int) map[int]time.Time {
	times := make(map[int]time.Time, len(events))
	for _, e := range slices.Backward(events) {
		times[int(e.Number)-firstKey] = e.Time()
	}
	return times
}

// summarizeDelivery computes the delays from the times of the writes and the losses, and each
// healthy node's arrival times. It leaves out the writes before the first loss. A write that some
// node lacks counts with its age at now.
func summarizeDelivery(written, lost []time.Time, arrivals []map[int]time.Time, now time.Time) *delivery {
	d := &delivery{Losses: len(lost)}
	var delays []float64
	for i, at := range written {
		earlierLosses, _ := slices.BinarySearchFunc(lost, at, time.Time.Compare)
		if earlierLosses == 0 {
			continue
		}

		end, arrived := lastArrival(arrivals, i)
		if !arrived {
			d.Missing++
			end = now
		}
		delay := end.Sub(at)
		delays = append(delays, delay.Seconds())
		if delay <= lateAfter {
			continue
		}

		d.Late++
		if at.Sub(lost[earlierLosses-1]) > rerouteTime {
			d.StillLate++
		}
	}

	d.Writes = len(delays)
	d.Median = report.Number(report.Quantile(delays, 0.5))
	d.Slowest = report.Number(report.Quantile(delays, 1))
	return d
}

// lastArrival returns when the last node showed a write, or false if some node lacks it.
func lastArrival(arrivals []map[int]time.Time, write int) (time.Time, bool) {
	var last time.Time
	for _, times := range arrivals {
		at, ok := times[write]
		if !ok {
			return time.Time{}, false
		}
		if at.After(last) {
			last = at
		}
	}
	return last, true
}
