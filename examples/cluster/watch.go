package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

const (
	// refreshInterval is how often a small fleet is looked at; larger ones less often.
	refreshInterval = 20 * time.Millisecond
	// maxHistory is how many seconds of a node's past are kept.
	maxHistory = 60
	// minRateInterval is the shortest time that says something of a rate.
	minRateInterval = 100 * time.Millisecond
)

// monitor looks at all nodes and keeps a board of what it sees. One goroutine uses
// it.
type monitor struct {
	fleet  fleet
	ledger *ledger
	faults *faults // nil: none
	view   view
	board  board

	begin                              time.Time
	sampledAt                          time.Time // when rates were last taken
	nextRefresh, nextSecond, nextFrame time.Time // what is due next
	worst                              []time.Duration
	goals                              []goal
	closed                             bool
}

// goal is something that the nodes are to reach.
type goal struct {
	result, cause string // what they have reached then, and what happened at at
	at            time.Time
	met           func() bool
}

func newMonitor(f fleet, l *ledger, network *faults, v view) *monitor {
	w := &monitor{fleet: f, ledger: l, faults: network, view: v, worst: make([]time.Duration, len(f))}
	for _, m := range f {
		w.board.rows = append(w.board.rows, row{name: m.name, p50: "-", p99: "-"})
	}
	return w
}

// start begins the run.
func (w *monitor) start(now time.Time, title string) {
	w.begin, w.sampledAt, w.board.title = now, now, title
	w.nextRefresh, w.nextSecond, w.nextFrame = now, now.Add(time.Second), now.Add(w.view.interval())
	w.tick(now)
	w.view.begin(&w.board)
}

// tick does what is due: it looks at the nodes, closes a second, shows.
func (w *monitor) tick(now time.Time) {
	if !now.Before(w.nextRefresh) {
		w.refresh(now)
		w.nextRefresh = now.Add(refreshInterval * time.Duration(max(1, len(w.fleet)/10)))
	}
	if !now.Before(w.nextSecond) {
		w.endSecond(now)
		w.nextSecond = nextDeadline(w.nextSecond, now, time.Second)
	}
	if !now.Before(w.nextFrame) {
		w.view.show(&w.board)
		w.nextFrame = nextDeadline(w.nextFrame, now, w.view.interval())
	}
}

// nextDeadline returns the first of the times due, due+every, … that is after now.
func nextDeadline(due, now time.Time, every time.Duration) time.Time {
	return due.Add(now.Sub(due).Truncate(every) + every)
}

// refresh fills in what a look at the nodes shows.
func (w *monitor) refresh(now time.Time) {
	b := &w.board
	b.at = now.Sub(w.begin)
	var sides map[string]string
	if w.faults != nil {
		c := w.faults.current.Load()
		sides, b.faults = c.side, c.String()
	}
	running := w.fleet.running()
	for i, m := range w.fleet {
		r := &b.rows[i]
		if r.up = m.up(); !r.up {
			r.state, w.worst[i] = "down", 0
			continue
		}
		status := m.node.Status()
		missing, behind := w.ledger.lag(now, status.Vector)
		w.worst[i] = max(w.worst[i], behind)
		r.state, r.keys, r.missing, r.clean, r.seen = "up", m.keys.Len(), missing, status.Clean, status.Peers+1
		r.running = running
		if side, ok := sides[m.addr]; ok {
			r.state = "side " + side
		}
		r.behind = w.worst[i]
		if n := len(r.history); n > 0 {
			r.behind = max(r.behind, r.history[n-1])
		}
	}
	w.goals = slices.DeleteFunc(w.goals, func(g goal) bool {
		if !g.met() {
			return false
		}
		w.addEvent(now, fmt.Sprintf("%s, %d ms after %s", g.result, now.Sub(g.at).Milliseconds(), g.cause))
		return true
	})
}

// covers reports whether v knows all that heads does.
func covers(v, heads clock.Vector) bool {
	for r, version := range heads.All() {
		if v.Version(r) < version {
			return false
		}
	}
	return true
}

// endSecond closes a second: rates, and one more value of each past.
func (w *monitor) endSecond(now time.Time) {
	elapsed := now.Sub(w.sampledAt)
	if elapsed < minRateInterval {
		return
	}
	w.sampledAt = now
	for i, m := range w.fleet {
		r := &w.board.rows[i]
		behind := downSecond
		if m.up() {
			behind = w.worst[i]
			r.behind, w.worst[i] = behind, 0
			counted := takeSample(m)
			r.setRates(m.lastSample, counted, elapsed)
			m.lastSample = counted
		}
		if r.history = append(r.history, behind); len(r.history) > maxHistory {
			r.history = slices.Delete(r.history, 0, len(r.history)-maxHistory)
		}
	}
}

// setRates fills in what was counted from one sample to the next.
func (r *row) setRates(from, to sample, elapsed time.Duration) {
	per := 1 / elapsed.Seconds()
	r.in, r.out = (to.in-from.in)*per, (to.out-from.out)*per
	r.kBIn, r.kBOut = (to.bytesIn-from.bytesIn)*per/1000, (to.bytesOut-from.bytesOut)*per/1000
	stale := to.stale.minus(from.stale)
	r.p50, r.p99 = stale.quantile(0.5), stale.quantile(0.99)
}

// addEvent enters an event.
func (w *monitor) addEvent(now time.Time, text string) {
	b := &w.board
	b.at = now.Sub(w.begin)
	if b.events = append(b.events, event{b.at, text}); len(b.events) > maxEvents {
		b.events = slices.Delete(b.events, 0, 1)
	}
	w.nextRefresh = now // the rows may be different now
	w.view.event(b)
}

// expect notes later how long it took from now, when something has happened, until
// something else is so.
func (w *monitor) expect(now time.Time, result, cause string, met func() bool) {
	w.goals = append(w.goals, goal{result, cause, now, met})
}

// expectWrites expects that all nodes that run know what is written by now.
func (w *monitor) expectWrites(now time.Time, cause string) {
	heads := w.ledger.heads()
	w.expect(now, "all nodes have caught up", cause, func() bool {
		for _, m := range w.fleet {
			if m.up() && !covers(m.node.Status().Vector, heads) {
				return false
			}
		}
		return true
	})
}

// close shows the end of the run, once.
func (w *monitor) close(now time.Time) {
	if w.closed || w.begin.IsZero() {
		return
	}
	w.closed = true
	w.refresh(now)
	w.endSecond(now)
	w.view.show(&w.board)
}
