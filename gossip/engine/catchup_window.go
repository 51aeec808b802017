package engine

import "time"

const (
	// initialReceiveWindow is the first window of a catch-up, in bytes. It is small because the connection may be slow.
	// Later windows are at least usualReceiveWindow, unless the connection needs more than maxQueueTime to carry that.
	// They are never below minReceiveWindow.
	initialReceiveWindow = 64 << 10
	usualReceiveWindow   = 256 << 10
	minReceiveWindow     = 16 << 10
	maxQueueTime         = time.Second
	// windowGain is the window as a multiple of the bytes that arrive in one round trip. It keeps the
	// window ahead of TCP's slow start, and limits the queue at the sender to three round trips.
	windowGain = 4
	// minWindowPeriod is the shortest time over which the delivery rate is measured.
	minWindowPeriod = 5 * time.Millisecond
	// maxWindowSlack is the size in bytes up to which a window assumes a round trip of at least minWindowPeriod, to absorb
	// scheduling delays. More data would only wait in queues, and leave the processor's cache before it is applied.
	maxWindowSlack = 512 << 10
	// messagesPerWindow is the number of grants for each window, and of messages in the first one.
	messagesPerWindow = 4

	// maxSharedRTT is the longest round trip that a catch-up assumes with Config.SharedLinks. The delivery rates of
	// all catch-ups on a link add up to the link's rate. So their windows together take windowGain times maxSharedRTT
	// to arrive, even if each measured the queue of the others.
	maxSharedRTT = 300 * time.Millisecond
	// zoneQueueTime replaces maxQueueTime between zones. It matches the queuing delay that a link
	// causes there. A longer queue would shrink that link's window, and starve the live updates.
	zoneQueueTime = 400 * time.Millisecond
)

// A receiveWindow limits the bytes in flight in a catch-up. It follows the bandwidth-delay product of
// the path. A smaller window would leave the path idle, and a larger one would delay the other messages
// on the link.
type receiveWindow struct {
	size, limit int
	queueTime   time.Duration // maxQueueTime or zoneQueueTime
	maxRTT      time.Duration // caps rtt, to exclude queuing delay; 0 for no limit
	rtt         time.Duration // measured before the transfer has built a queue; 0 until the first message
	since       time.Time     // the start of the current measurement
	received    int           // the bytes since then
}

func newReceiveWindow(now time.Time, cfg *Config) receiveWindow {
	var maxRTT time.Duration
	if cfg.SharedLinks {
		maxRTT = maxSharedRTT
	}
	return receiveWindow{
		size: min(initialReceiveWindow, cfg.Window), limit: cfg.Window,
		queueTime: maxQueueTime, maxRTT: maxRTT, since: now,
	}
}

// shareLine keeps the window from growing with the queue that other nodes have built on its line.
// idleRTT is the line's round-trip time without a queue.
func (w *receiveWindow) shareLine(idleRTT time.Duration) {
	if w.maxRTT == 0 {
		w.maxRTT = max(idleRTT, zoneQueueTime/windowGain)
		w.queueTime = zoneQueueTime
	}
}

// observe adjusts the window to a message of the given size. peerRTT is the round-trip time of earlier
// exchanges, or 0 if there were none.
func (w *receiveWindow) observe(now time.Time, bytes int, peerRTT time.Duration) {
	elapsed := now.Sub(w.since)
	if w.rtt == 0 {
		if peerRTT > 0 {
			elapsed = min(elapsed, peerRTT) // the first message may have taken long to transmit
		}
		w.rtt = max(elapsed, 1)
		w.since = now
		return
	}
	w.received += bytes

	// Until a round trip has passed, the rate is only a lower bound, so the window can only grow.
	period := max(w.rtt, minWindowPeriod)
	rate := float64(w.received) / max(elapsed, period).Seconds()
	least := w.size
	if elapsed >= period {
		least = max(w.size/2, minReceiveWindow)
		w.since = now
		w.received = 0
	}
	w.size = int(min(max(w.sizeFor(rate), float64(least)), float64(w.limit)))
}

// sizeFor returns the window for a delivery rate in bytes per second.
func (w *receiveWindow) sizeFor(rate float64) float64 {
	rtt := w.rtt
	if w.maxRTT > 0 {
		rtt = min(rtt, w.maxRTT)
	}
	floor := min(usualReceiveWindow, rate*w.queueTime.Seconds())
	slack := min(maxWindowSlack, windowGain*rate*minWindowPeriod.Seconds())
	return max(floor, slack, windowGain*rate*rtt.Seconds())
}

// isDue reports whether to grant more, given the credit that remains.
func (w *receiveWindow) isDue(remaining int) bool {
	return remaining <= w.size-w.size/messagesPerWindow
}
