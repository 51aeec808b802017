package links

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A link's window limits the live messages that are in flight without a receipt. Further updates
// wait in the log, where they may be superseded.
//
// The window adapts to the round-trip time (RTT) of receipts. While that is near its minimum, a
// full window grows. A much longer RTT means that the network or the peer is overloaded. The window
// then shrinks, which shortens their queues and keeps updates from arriving stale.
//
// An update that is superseded before it is sent costs the peer nothing. So if most updates are
// superseded and receipts are late, the link pauses for a multiple of their average delay.

const (
	// initialWindow is the window of a new link, as a weight.
	initialWindow = 64 << 10
	// minWindow and maxWindow bound the window.
	minWindow = 16 << 10
	maxWindow = 1 << 20
	// windowStep is the minimum growth for each acknowledged window.
	windowStep = 4 << 10
	// A receipt is late if its RTT exceeds the minimum by both maxQueueDelay and the minimum
	// divided by queueDelayDivisor. Allowing more delay raises throughput, but updates arrive later
	// and fewer are superseded before they are sent (BenchmarkOverwrite).
	maxQueueDelay     = 5 * time.Millisecond
	queueDelayDivisor = 4
	// minRTTPeriod is roughly how long a link remembers its minimum RTT.
	minRTTPeriod = time.Minute
	// A link pauses for pauseFactor times the delay of its receipts, and for at most maxPause.
	// Shorter pauses send more updates that are soon superseded, and longer ones add latency
	// (BenchmarkOverwrite).
	pauseFactor = 20
	maxPause    = 350 * time.Millisecond
	// delaySmoothing is the inverse of the weight of a new sample in the average delay. Samples
	// vary so much that using only the last one would make pauses too rare and too long.
	delaySmoothing = 8
	// receiptsPerWindow is the number of receipts requested for each window.
	receiptsPerWindow = 4
)

// Flight describes a live message in flight.
type Flight struct {
	Number           uint64 // increases with each message
	Weight           int
	At               time.Time
	MostlySuperseded bool // most of the versions that it covers were superseded
}

// window is the congestion window of a link.
type window struct {
	size          int           // the limit on weight
	inFlight      []Flight      // live messages without a receipt, oldest first
	weight        int           // the total weight of inFlight
	sinceRequest  int           // the weight sent since the last request for a receipt
	filled        bool          // the window has been full since the last receipt
	shrunkThrough uint64        // messages up to this number predate the last shrinking, and don't affect size
	progressAt    time.Time     // when the window last had room, or a receipt arrived
	delay         time.Duration // the average delay of receipts for mostly superseded messages
	pausedUntil   time.Time

	minRTT, prevMinRTT time.Duration // in the current and the previous period; 0 if unknown
	periodStart        time.Time
}

// Size returns the weight that may be in flight.
func (w *window) Size() int { return w.size }

// IsFull reports whether the link must wait for a receipt before it sends more.
func (w *window) IsFull() bool { return w.weight >= w.size }

// WantsReceipt reports whether a message of this weight should request a receipt.
func (w *window) WantsReceipt(weight int) bool {
	return (w.sinceRequest+weight)*receiptsPerWindow >= w.size
}

// add records an outgoing message, and whether it requests a receipt.
func (w *window) add(f Flight, wantsReceipt bool) {
	w.inFlight = append(w.inFlight, f)
	w.weight += f.Weight
	w.filled = w.filled || w.IsFull()
	if w.sinceRequest += f.Weight; wantsReceipt {
		w.sinceRequest = 0
	}
}

// Acknowledge handles a receipt for all messages up to number, and reports whether it freed any
// room.
func (w *window) Acknowledge(now time.Time, number uint64) bool {
	n, weight := 0, 0
	for n < len(w.inFlight) && w.inFlight[n].Number <= number {
		weight += w.inFlight[n].Weight
		n++
	}
	if n == 0 {
		return false
	}
	last := w.inFlight[n-1]
	w.inFlight = slices.Delete(w.inFlight, 0, n)
	w.weight -= weight
	w.progressAt = now
	w.adapt(now, last, weight)
	return true
}

// adapt adjusts the size to the RTT of m, whose receipt acknowledged the given weight.
func (w *window) adapt(now time.Time, m Flight, weight int) {
	rtt := max(now.Sub(m.At), 1)
	if w.periodStart.IsZero() || now.Sub(w.periodStart) >= minRTTPeriod {
		w.prevMinRTT, w.minRTT, w.periodStart = w.minRTT, rtt, now
	}
	w.minRTT = min(w.minRTT, rtt)
	minRTT := w.minRTT
	if w.prevMinRTT > 0 {
		minRTT = min(minRTT, w.prevMinRTT)
	}
	late := max(maxQueueDelay, minRTT/queueDelayDivisor)
	if m.MostlySuperseded {
		w.pauseIfLate(now, rtt-minRTT, late)
	}
	switch {
	case m.Number <= w.shrunkThrough:
	case rtt > minRTT+late:
		w.size = max(w.size*3/4, minWindow)
		w.shrunkThrough = m.Number
		if n := len(w.inFlight); n > 0 {
			w.shrunkThrough = w.inFlight[n-1].Number
		}
	case w.filled && rtt <= minRTT+late/2:
		w.size = min(w.size+weight*max(windowStep, w.size/8)/w.size, maxWindow)
	}
	w.filled = w.IsFull()
}

// pauseIfLate adds the delay of a mostly superseded message to the average, and pauses the link if
// that exceeds late. The average restarts if the last pause ended more than maxPause ago.
func (w *window) pauseIfLate(now time.Time, delay, late time.Duration) {
	if now.Sub(w.pausedUntil) > maxPause {
		w.delay = delay
	}
	w.delay += (delay - w.delay) / delaySmoothing
	if w.delay > late {
		w.pausedUntil = now.Add(min(pauseFactor*w.delay, maxPause))
	}
}

// check returns an error if weight does not match inFlight.
func (w *window) check() error {
	weight := 0
	for _, f := range w.inFlight {
		weight += f.Weight
	}
	if weight != w.weight {
		return fmt.Errorf("the weight in flight is %d, counted %d", weight, w.weight)
	}
	return nil
}

// KeepAlive restarts the timeout after which a full window counts as lost.
func (w *window) KeepAlive(now time.Time) { w.progressAt = now }

// expire empties a window that has been full for the timeout.
func (w *window) expire(now time.Time, timeout time.Duration) {
	if w.IsFull() && now.Sub(w.progressAt) >= timeout {
		w.inFlight, w.weight, w.progressAt = nil, 0, now
	}
}

const (
	// minWeight is the weight of an update beyond its key and value, and the minimum weight of a
	// live message.
	minWeight = 64
	// negligibleWeight is a backlog that any link can tolerate.
	negligibleWeight = 4 * initialWindow
	// stuckAfter is how long a link may be full before it stops limiting writes. Its peer may be
	// dead.
	stuckAfter = time.Second
)

// Weight returns how much of a window a live message uses.
func Weight(m *message.Message) int {
	n := 0
	for i := range m.Batches {
		for _, u := range m.Batches[i].Updates {
			n += weigh(u)
		}
	}
	return max(n, minWeight)
}

func weigh(u *model.Update) int { return minWeight + len(u.Key) + len(u.Value) }

// writeRoom tracks how much this node may write.
type writeRoom struct {
	left      int           // see Room
	spread    clock.Version // see Spread
	avgWeight float64       // the moving average of the weight of a local update

	rooms   []int           // reused by UpdateRoom
	cursors []clock.Version // reused by UpdateRoom
}

// Room returns the weight of updates that this node can write before more than a third of the links
// have more to send than their windows allow. It is negative if they already do.
func (ls *Links[R]) Room() int { return ls.room.left }

// Spread returns the version up to which this node's updates have been sent over most links, or the
// largest version if there are no links. It returns 0 while the node retains so little of its own
// data that overwriting it cannot build a backlog.
func (ls *Links[R]) Spread() clock.Version { return ls.room.spread }

// RecordWrite subtracts a new local update from the room.
func (ls *Links[R]) RecordWrite(u *model.Update) {
	m, weight := &ls.room, weigh(u)
	m.left -= weight
	if m.avgWeight += (float64(weight) - m.avgWeight) / 64; m.avgWeight < minWeight {
		m.avgWeight = float64(weight) // the first write
	}
}

// UpdateRoom recomputes Room and Spread. own is the replica under which this node writes, or the
// zero R if there is none, and retained is the number of its retained updates.
func (ls *Links[R]) UpdateRoom(now time.Time, own R, retained int) {
	m := &ls.room
	if own == *new(R) {
		m.left, m.spread = math.MaxInt, math.MaxUint64
		return
	}
	weigh := func(updates clock.Version) int {
		return int(min(float64(min(updates, clock.Version(retained)))*m.avgWeight, math.MaxInt32))
	}
	rooms, cursors := m.rooms[:0], m.cursors[:0]
	for _, l := range ls.sorted {
		if l.Background {
			continue
		}
		at := l.cursor(own)
		room := l.size - l.weight - weigh(own.Known()-at)
		if room <= 0 && now.Sub(l.progressAt) >= stuckAfter {
			room = math.MaxInt
		}
		rooms, cursors = append(rooms, room), append(cursors, at)
	}
	m.rooms, m.cursors = rooms, cursors
	n := len(rooms)
	if n == 0 {
		m.left, m.spread = math.MaxInt, math.MaxUint64
		return
	}
	slices.Sort(rooms)
	slices.Sort(cursors)
	m.left, m.spread = rooms[n/3], cursors[n/2]
	if weigh(own.Known()) <= negligibleWeight {
		m.spread = 0
	}
}
