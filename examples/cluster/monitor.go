package main

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

const (
	// refreshInterval is how often the board of a small fleet is refreshed. It is longer for large
	// ones.
	refreshInterval = 20 * time.Millisecond
	// maxHistory is the number of seconds in a node's history.
	maxHistory = 60
	// minRateInterval is the shortest interval over which a rate is meaningful.
	minRateInterval = 100 * time.Millisecond
)

// monitor samples all nodes, keeps the board up to date, and passes it to the view. It is not safe
// for concurrent use.
type monitor struct {
	fleet  fleet
	ledger *ledger
	faults *faults // nil without -chaos
	view   view
	board  board

	begin                              time.Time
	sampledAt                          time.Time // when the rates were last computed
	nextRefresh, nextSecond, nextFrame time.Time
	worst                              []time.Duration
	goals                              []goal
	closed                             bool
}

// goal is a condition that the nodes should reach after an event.
type goal struct {
	result, cause string // descriptions of the condition and the event
	at            time.Time
	met           func() bool
}

func newMonitor(f fleet, l *ledger, network *faults, v view) *monitor {
	mon := &monitor{fleet: f, ledger: l, faults: network, view: v, worst: make([]time.Duration, len(f))}
	for _, m := range f {
		mon.board.rows = append(mon.board.rows, row{name: m.name, p50: "-", p99: "-"})
	}
	return mon
}

// start sets the start time and shows the initial board.
func (mon *monitor) start(now time.Time, title string) {
	mon.begin = now
	mon.sampledAt = now
	mon.board.title = title
	mon.nextRefresh = now
	mon.nextSecond = now.Add(time.Second)
	mon.nextFrame = now.Add(mon.view.interval())
	mon.tick(now)
	mon.view.begin(&mon.board)
}

// tick does the periodic work that is due. The caller must call it frequently.
func (mon *monitor) tick(now time.Time) {
	if !now.Before(mon.nextRefresh) {
		mon.refresh(now)
		mon.nextRefresh = now.Add(refreshInterval * time.Duration(max(1, len(mon.fleet)/10)))
	}
	if !now.Before(mon.nextSecond) {
		mon.endSecond(now)
		mon.nextSecond = nextDeadline(mon.nextSecond, now, time.Second)
	}
	if !now.Before(mon.nextFrame) {
		mon.view.show(&mon.board)
		mon.nextFrame = nextDeadline(mon.nextFrame, now, mon.view.interval())
	}
}

// nextDeadline returns the first time after now that is due plus a multiple of every.
func nextDeadline(due, now time.Time, every time.Duration) time.Time {
	return due.Add(now.Sub(due).Truncate(every) + every)
}

// refresh updates the board from each node's status, and reports the goals that were met.
func (mon *monitor) refresh(now time.Time) {
	b := &mon.board
	b.at = now.Sub(mon.begin)
	var sides map[string]string
	if mon.faults != nil {
		c := mon.faults.current.Load()
		sides, b.faults = c.side, c.String()
	}
	running := mon.fleet.running()
	for i, m := range mon.fleet {
		r := &b.rows[i]
		r.up = m.up()
		if !r.up {
			r.state, mon.worst[i] = "down", 0
			continue
		}
		status := m.node.Status()
		missing, behind := mon.ledger.lag(now, status.Vector)
		mon.worst[i] = max(mon.worst[i], behind)
		r.state = "up"
		r.keys = m.keys.Len()
		r.missing = missing
		r.clean = status.Clean
		r.seen = status.Peers + 1
		r.running = running
		if side, ok := sides[m.addr]; ok {
			r.state = "side " + side
		}
		r.behind = mon.worst[i]
		if n := len(r.history); n > 0 {
			r.behind = max(r.behind, r.history[n-1])
		}
	}
	mon.goals = slices.DeleteFunc(mon.goals, func(g goal) bool {
		if !g.met() {
			return false
		}
		mon.addEvent(now, fmt.Sprintf("%s, %d ms after %s", g.result, now.Sub(g.at).Milliseconds(), g.cause))
		return true
	})
}

// covers reports whether v includes every version in heads.
func covers(v, heads clock.Vector) bool {
	for r, version := range heads.All() {
		if v.Version(r) < version {
			return false
		}
	}
	return true
}

// endSecond updates each node's rates and appends to its history.
func (mon *monitor) endSecond(now time.Time) {
	elapsed := now.Sub(mon.sampledAt)
	if elapsed < minRateInterval {
		return
	}
	mon.sampledAt = now
	for i, m := range mon.fleet {
		r := &mon.board.rows[i]
		behind := downSecond
		if m.up() {
			behind = mon.worst[i]
			r.behind, mon.worst[i] = behind, 0
			counted := takeSample(m)
			r.setRates(m.lastSample, counted, elapsed)
			m.lastSample = counted
		}
		r.history = append(r.history, behind)
		if len(r.history) > maxHistory {
			r.history = slices.Delete(r.history, 0, len(r.history)-maxHistory)
		}
	}
}

// hasRecordedOutage reports whether a node's history has a second in which it was down.
func (mon *monitor) hasRecordedOutage(m *member) bool {
	return slices.Contains(mon.board.rows[slices.Index(mon.fleet, m)].history, downSecond)
}

// setRates computes the rates and quantiles between two samples.
func (r *row) setRates(from, to sample, elapsed time.Duration) {
	per := 1 / elapsed.Seconds()
	r.in, r.out = (to.in-from.in)*per, (to.out-from.out)*per
	r.kBIn, r.kBOut = (to.bytesIn-from.bytesIn)*per/1000, (to.bytesOut-from.bytesOut)*per/1000
	stale := to.stale.minus(from.stale)
	r.p50, r.p99 = stale.quantile(0.5), stale.quantile(0.99)
}

func (mon *monitor) addEvent(now time.Time, text string) {
	b := &mon.board
	b.at = now.Sub(mon.begin)
	b.events = append(b.events, event{b.at, text})
	if len(b.events) > maxEvents {
		b.events = slices.Delete(b.events, 0, 1)
	}
	mon.nextRefresh = now // the event may have changed the rows
	mon.view.event(b)
}

// expect adds a goal. Once met returns true, an event reports how long after the cause that was.
func (mon *monitor) expect(now time.Time, result, cause string, met func() bool) {
	mon.goals = append(mon.goals, goal{result, cause, now, met})
}

// expectWrites adds the goal that all running nodes have the writes made so far.
func (mon *monitor) expectWrites(now time.Time, cause string) {
	heads := mon.ledger.heads()
	mon.expect(now, "all nodes have caught up", cause, func() bool {
		for _, m := range mon.fleet {
			if m.up() && !covers(m.node.Status().Vector, heads) {
				return false
			}
		}
		return true
	})
}

// close shows the final board. Only the first call has an effect.
func (mon *monitor) close(now time.Time) {
	if mon.closed || mon.begin.IsZero() {
		return
	}
	mon.closed = true
	mon.refresh(now)
	mon.endSecond(now)
	mon.view.show(&mon.board)
}

// The metrics of package gossip that the table shows.
const (
	metricTransport = "scuttlebutt_transport_total" // includes the bytes that the sockets carry
	metricStaleness = "scuttlebutt_staleness_seconds"
)

// sample is a reading of a node's counters.
type sample struct {
	in, out           float64 // updates applied from other nodes, and updates sent
	bytesIn, bytesOut float64
	stale             histogram
}

// histogram is a Prometheus histogram: counts[i] values were at most bounds[i].
type histogram struct {
	bounds []float64
	counts []float64
}

// takeSample reads a node's counters from its status and its metrics.
func takeSample(m *member) sample {
	stats := m.node.Status().Stats
	s := sample{in: float64(stats.UpdatesApplied), out: float64(stats.UpdatesSent)}
	families, err := m.metrics.Gather()
	if err != nil {
		return s
	}
	for _, f := range families {
		for _, metric := range f.GetMetric() {
			switch f.GetName() {
			case metricStaleness:
				h := metric.GetHistogram()
				for _, b := range h.GetBucket() {
					s.stale.bounds = append(s.stale.bounds, b.GetUpperBound())
					s.stale.counts = append(s.stale.counts, float64(b.GetCumulativeCount()))
				}
				s.stale.bounds = append(s.stale.bounds, math.Inf(1))
				s.stale.counts = append(s.stale.counts, float64(h.GetSampleCount()))
			case metricTransport:
				for _, label := range metric.GetLabel() {
					switch label.GetValue() {
					case "udp_bytes_in", "tcp_bytes_in":
						s.bytesIn += metric.GetCounter().GetValue()
					case "udp_bytes_out", "tcp_bytes_out":
						s.bytesOut += metric.GetCounter().GetValue()
					}
				}
			}
		}
	}
	return s
}

// minus returns the values that were counted since the earlier reading o.
func (h histogram) minus(o histogram) histogram {
	d := histogram{bounds: h.bounds, counts: slices.Clone(h.counts)}
	for i := range min(len(d.counts), len(o.counts)) {
		d.counts[i] -= o.counts[i]
	}
	return d
}

// quantile estimates and formats the q-quantile of a histogram of seconds. Like Prometheus, it
// interpolates linearly within a bucket.
func (h histogram) quantile(q float64) string {
	if len(h.counts) == 0 || h.counts[len(h.counts)-1] == 0 {
		return "-"
	}
	rank := q * h.counts[len(h.counts)-1]
	lower, below := 0.0, 0.0
	for i, n := range h.counts {
		if n >= rank {
			if math.IsInf(h.bounds[i], 1) {
				return ">" + formatSeconds(lower)
			}
			return formatSeconds(lower + (h.bounds[i]-lower)*(rank-below)/(n-below))
		}
		lower, below = h.bounds[i], n
	}
	return "-"
}
