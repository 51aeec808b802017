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
// The window adapts to the round-trip time (RTT) of receipts. Its target is the base RTT of the path
// plus an allowance that covers jitter; see rttEstimator. Below the target, a full window grows. If
// all receipts for a whole window exceed the target, the network or the peer is overloaded. The
// window then shrinks, which shortens their queues and keeps updates from arriving stale.
//
// An update that is superseded before it is sent costs the peer nothing. So if most updates are
// superseded and receipts are late, the link pauses for a multiple of their average delay.

const (
	// initialWindow is the window of a new link, as a weight.
	initialWindow = 64 << 10
	// minWindow and maxWindow bound the window. The maximum is a quarter of what the default
	// transport queues for a peer.
	minWindow = 16 << 10
	maxWindow = 4 << 20
	// maxGrowth is the largest fraction by which the window grows in one round trip.
	maxGrowth = 0.4
	// maxMessageTime is how long a message that overfills the window may occupy the path.
	maxMessageTime = 400 * time.Millisecond
	// A link pauses for pauseFactor times the delay of its receipts, and for at most maxPause.
	// Shorter pauses send more updates that are soon superseded, and longer ones add latency
	// (BenchmarkOverwrite).
	pauseFactor = 20
	maxPause    = 350 * time.Millisecond
	// pausedBaseAge is how long a link keeps its base RTT while most updates are superseded, or this
	// node is busy. Exchanges are slow too then, and adopting their RTT would let the queues grow.
	pausedBaseAge = time.Minute
	// delaySmoothing is the inverse of the weight of a new sample in the average delay. Samples
	// vary so much that using only the last one would make pauses too rare and too long.
	delaySmoothing = 8
	// receiptsPerWindow is the number of receipts requested for each window.
	receiptsPerWindow = 4
	// stuckAfter is how long a receipt may be overdue before a full link stops limiting writes. Its
	// peer may be dead.
	stuckAfter = time.Second
	// minWeight is the weight of an update beyond its key and value, and the minimum weight of a
	// live message.
	minWeight = 64
)

// Flight describes a live message in flight.
type Flight struct {
	Number           uint64 // increases with each message
	Weight           int
	At               time.Time
	MostlySuperseded bool          // most of the versions that it covers were superseded
	OwnThrough       clock.Version // the last version of the sender's own updates in it, or 0

	load int // the weight in flight when it was sent, including its own
}

// window is the congestion window of a link.
type window struct {
	// Pipelined allows a second message in flight even if the first one overfills the window. The
	// path is then not idle while the receipt returns.
	Pipelined bool

	size          int           // the limit on weight
	inFlight      []Flight      // live messages without a receipt, oldest first
	weight        int           // the total weight of inFlight
	sinceRequest  int           // the weight sent since the last request for a receipt
	fullAt        uint64        // the number of the last message that filled the window
	lateThrough   uint64        // the newest message in flight when receipts became late; 0 if they are on time
	shrunkThrough uint64        // the newest message in flight when the window last shrank
	progressAt    time.Time     // when the window last had room, or a receipt arrived
	probedAt      time.Time     // see Probe and Link.ProbeGap
	heardAt       time.Time     // when the peer last sent a digest or a receipt
	delay         time.Duration // the average delay of receipts for mostly superseded messages
	baseAt        time.Time     // when the base RTT was last taken from exchanges
	pausedUntil   time.Time
	rtt           rttEstimator
}

// Size returns the weight that may be in flight.
func (w *window) Size() int { return w.size }

// IsFull reports whether the link must wait for a receipt before it sends more.
func (w *window) IsFull() bool {
	awaitsSecond := w.Pipelined && len(w.inFlight) == 1
	return w.weight >= w.size && !awaitsSecond
}

// MessageSize returns the size in bytes at which the next message should be cut, so that it does not
// block a slow path for long.
func (w *window) MessageSize() int {
	limit := maxMessageTime
	if w.Pipelined {
		limit /= 2
	}
	return max(w.size-w.weight, minWindow, int(min(w.rtt.weightIn(limit), math.MaxInt32)))
}

// WantsReceipt reports whether a message of this weight should request a receipt.
func (w *window) WantsReceipt(weight int) bool {
	return (w.sinceRequest+weight)*receiptsPerWindow >= w.size
}

// add records an outgoing message, and whether it requests a receipt.
func (w *window) add(f Flight, wantsReceipt bool) {
	w.weight += f.Weight
	f.load = w.weight
	w.inFlight = append(w.inFlight, f)
	if w.IsFull() {
		w.fullAt = f.Number
	}
	w.sinceRequest += f.Weight
	if wantsReceipt {
		w.sinceRequest = 0
	}
}

// SetBusy records whether this node is short of processor time. Varying delay then comes from the node
// itself, and a larger window would only add to it.
func (w *window) SetBusy(busy bool) { w.rtt.busy = busy }

// Acknowledge handles a receipt for all messages up to number, and reports whether it freed any
// room. exchangeRTT is the RTT of exchanges with the peer, or 0 if that is unknown.
func (w *window) Acknowledge(now time.Time, number uint64, exchangeRTT time.Duration) bool {
	n, weight := 0, 0
	for n < len(w.inFlight) && w.inFlight[n].Number <= number {
		weight += w.inFlight[n].Weight
		n++
	}
	if n == 0 {
		return false
	}
	m, newest := w.inFlight[n-1], w.inFlight[len(w.inFlight)-1]
	wasFull := w.fullAt >= w.inFlight[0].Number
	w.inFlight = slices.Delete(w.inFlight, 0, n)
	w.weight -= weight
	w.progressAt = now

	// Receipts alone cannot tell a long path from large messages on a slow one. So exchanges supply
	// the base RTT of a new link. They also correct it when even the smallest window does not make
	// receipts prompt, because the route may have changed.
	lateAtMinimum := w.size == minWindow && w.lateThrough > 0
	exchangesAreSlow := m.MostlySuperseded || w.rtt.busy
	suspect := lateAtMinimum && (!exchangesAreSlow || now.Sub(w.baseAt) >= pausedBaseAge)
	if exchangeRTT > 0 && (w.rtt.base == 0 || suspect) {
		w.rtt.base = exchangeRTT
		w.baseAt = now
	}
	rtt := max(now.Sub(m.At), 1)
	w.rtt.add(rtt, m.load)
	if m.MostlySuperseded {
		w.pauseIfLate(now, rtt-w.rtt.base)
	}

	// On a congested path, multiplying the size by ratio brings the RTT to its target.
	ratio := float64(w.rtt.base+w.rtt.allowance()) / float64(rtt)
	if ratio < 1 {
		w.shrink(m, newest, ratio)
		return true
	}
	w.lateThrough = 0
	if wasFull && 2*m.load >= w.size && !now.Before(w.pausedUntil) {
		share := min(float64(weight)/float64(max(m.load, w.size)), 1) // of one round trip
		w.size = min(int(float64(w.size)*(1+share*min(ratio-1, maxGrowth))), maxWindow)
	}
	return true
}

// shrink handles a late receipt for m. It reduces the size, at most once per round trip, if the
// receipts for a whole window were late. While most updates are superseded, a smaller window costs
// little, so one late receipt is enough.
func (w *window) shrink(m, newest Flight, ratio float64) {
	if w.lateThrough == 0 {
		w.lateThrough = newest.Number
	}
	if m.Number > w.shrunkThrough && (m.Number > w.lateThrough || newest.MostlySuperseded) {
		w.size = max(int(float64(w.size)*min(max(ratio, 0.5), 0.75)), minWindow)
		w.shrunkThrough = newest.Number
	}
}

// pauseIfLate adds the delay of a mostly superseded message to the average, and pauses the link if
// that exceeds half of the base RTT. Measured jitter is no excuse here, because a busy peer causes
// it too. The average restarts if the last pause ended more than maxPause ago.
func (w *window) pauseIfLate(now time.Time, delay time.Duration) {
	if now.Sub(w.pausedUntil) > maxPause {
		w.delay = delay
	}
	w.delay += (delay - w.delay) / delaySmoothing
	if w.delay > max(minAllowance, w.rtt.base/2) {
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

// KeepAlive restarts the timeout after which a full window is probed.
func (w *window) KeepAlive(now time.Time) { w.progressAt = now }

// isStuck reports whether the link has made no progress for much longer than the weight in flight
// should take. A peer that still sends digests gets more time, because the path may be slower than it was.
func (w *window) isStuck(now time.Time) bool {
	timeout := stuckAfter + w.rtt.timeFor(w.weight)
	waited := now.Sub(w.progressAt)
	mayBeSlow := now.Sub(w.heardAt) < timeout && waited < minProgressTimeout
	return waited >= timeout && !mayBeSlow
}

// Probe reports whether to ask again for the receipt of the newest message in flight, and returns its number.
// A probe is due once per timeout while the window is full. Only a receipt makes room.
func (w *window) Probe(now time.Time, timeout time.Duration) (number uint64, isDue bool) {
	if !w.IsFull() || now.Sub(w.progressAt) < timeout || now.Sub(w.probedAt) < timeout {
		return 0, false
	}
	w.probedAt = now
	return w.inFlight[len(w.inFlight)-1].Number, true
}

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
