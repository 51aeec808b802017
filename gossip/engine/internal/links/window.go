package links

import (
	"fmt"
	"slices"
	"time"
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
	firstWindow = 64 << 10
	// minWindow and maxWindow bound the window.
	leastWindow = 16 << 10
	mostWindow  = 1 << 20
	// windowStep is the minimum growth for each acknowledged window.
	windowStep = 4 << 10
	// A receipt is late if its RTT exceeds the minimum by both maxQueueDelay and the minimum
	// divided by queueDelayDivisor. Allowing more delay raises throughput, but updates arrive later
	// and fewer are superseded before they are sent (BenchmarkOverwrite).
	queueing     = 5 * time.Millisecond
	queueingPart = 4
	// minRTTPeriod is roughly how long a link remembers its minimum RTT.
	bestFor = time.Minute
	// A link pauses for pauseFactor times the delay of its receipts, and for at most maxPause.
	// Shorter pauses send more updates that are soon superseded, and longer ones add latency
	// (BenchmarkOverwrite).
	restTimes = 20
	restMost  = 350 * time.Millisecond
	// delaySmoothing is the inverse of the weight of a new sample in the average delay. Samples
	// vary so much that using only the last one would make pauses too rare and too long.
	delayParts = 8
	// receiptsPerWindow is the number of receipts requested for each window.
	receiptParts = 4
)

// Flight describes a live message in flight.
type Flight struct {
	Number uint64 // increases with each message
	Weight int
	At     time.Time
	Thin   bool // most of the versions that it covers were superseded
}

// window is the congestion window of a link.
type window struct {
	size    int           // the limit on weight
	flight  []Flight      // live messages without a receipt, oldest first
	weight  int           // the total weight of inFlight
	unasked int           // the weight sent since the last request for a receipt
	filled  bool          // the window has been full since the last receipt
	shrunk  uint64        // messages up to this number predate the last shrinking, and don't affect size
	moved   time.Time     // when the window last had room, or a receipt arrived
	delay   time.Duration // the average delay of receipts for mostly superseded messages
	rest    time.Time

	best, was time.Duration // in the current and the previous period; 0 if unknown
	since     time.Time
}

// Size returns the weight that may be in flight.
func (w *window) Size() int { return w.size }

// IsFull reports whether the link must wait for a receipt before it sends more.
func (w *window) IsFull() bool { return w.weight >= w.size }

// WantsReceipt reports whether a message of this weight should request a receipt.
func (w *window) WantsReceipt(weight int) bool {
	return (w.unasked+weight)*receiptParts >= w.size
}

// add records an outgoing message, and whether it requests a receipt.
func (w *window) note(f Flight, asks bool) {
	w.flight = append(w.flight, f)
	w.weight += f.Weight
	w.filled = w.filled || w.IsFull()
	if w.unasked += f.Weight; asks {
		w.unasked = 0
	}
}

// Acknowledge handles a receipt for all messages up to number, and reports whether it freed any
// room.
func (w *window) Receive(now time.Time, number uint64) bool {
	n, weight := 0, 0
	for n < len(w.flight) && w.flight[n].Number <= number {
		weight += w.flight[n].Weight
		n++
	}
	if n == 0 {
		return false
	}
	last := w.flight[n-1]
	w.flight = slices.Delete(w.flight, 0, n)
	w.weight -= weight
	w.moved = now
	w.adapt(now, last, weight)
	return true
}

// adapt adjusts the size to the RTT of m, whose receipt acknowledged the given weight.
func (w *window) adapt(now time.Time, m Flight, weight int) {
	took := max(now.Sub(m.At), 1)
	if w.since.IsZero() || now.Sub(w.since) >= bestFor {
		w.was, w.best, w.since = w.best, took, now
	}
	w.best = min(w.best, took)
	best := w.best
	if w.was > 0 {
		best = min(best, w.was)
	}
	late := max(queueing, best/queueingPart)
	if m.Thin {
		w.relax(now, took-best, late)
	}
	switch {
	case m.Number <= w.shrunk:
	case took > best+late:
		w.size = max(w.size*3/4, leastWindow)
		w.shrunk = m.Number
		if n := len(w.flight); n > 0 {
			w.shrunk = w.flight[n-1].Number
		}
	case w.filled && took <= best+late/2:
		w.size = min(w.size+weight*max(windowStep, w.size/8)/w.size, mostWindow)
	}
	w.filled = w.IsFull()
}

// pauseIfLate adds the delay of a mostly superseded message to the average, and pauses the link if
// that exceeds late. The average restarts if the last pause ended more than maxPause ago.
func (w *window) relax(now time.Time, delay, late time.Duration) {
	if now.Sub(w.rest) > restMost {
		w.delay = delay
	}
	w.delay += (delay - w.delay) / delayParts
	if w.delay > late {
		w.rest = now.Add(min(restTimes*w.delay, restMost))
	}
}

// check returns an error if weight does not match inFlight.
func (w *window) check() error {
	weight := 0
	for _, f := range w.flight {
		weight += f.Weight
	}
	if weight != w.weight {
		return fmt.Errorf("%d are under way, counted %d", weight, w.weight)
	}
	return nil
}

// KeepAlive restarts the timeout after which a full window counts as lost.
func (w *window) Wait(now time.Time) { w.moved = now }

// expire empties a window that has been full for the timeout.
func (w *window) expire(now time.Time, timeout time.Duration) {
	if w.IsFull() && now.Sub(w.moved) >= timeout {
		w.flight, w.weight, w.moved = nil, 0, now
	}
}
