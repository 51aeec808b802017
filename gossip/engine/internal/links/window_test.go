package links

import (
	"math/rand/v2"
	"testing"
	"time"
)

// A full window grows while the RTT is at its minimum, shrinks while the RTT is higher, and stays
// within its bounds.
func TestWindowFollowsReceipts(t *testing.T) {
	t.Parallel()
	w := window{size: initialWindow}
	now, number := time.UnixMilli(1_700_000_000_000), uint64(0)
	for _, step := range []struct {
		receipts int
		after    time.Duration
		fills    bool
		grows    int // 1 to grow, 0 to stay, -1 to shrink
	}{
		{10, 5 * time.Millisecond, true, 1},
		{10, 5 * time.Millisecond, false, 0},
		{2, 80 * time.Millisecond, true, -1},
		{100, 80 * time.Millisecond, true, -1},
		{200, 5 * time.Millisecond, true, 1},
	} {
		before := w.Size()
		for range step.receipts {
			weight := w.Size()
			if !step.fills {
				weight /= 3
			}
			number++
			w.add(Flight{Number: number, Weight: weight, At: now}, true)
			now = now.Add(step.after)
			if !w.Acknowledge(now, number, 5*time.Millisecond) || w.IsFull() {
				t.Fatalf("%+v: the receipt freed no room", step)
			}
			if w.Size() < minWindow || w.Size() > maxWindow {
				t.Fatalf("%+v: Size() = %d, want %d to %d", step, w.Size(), minWindow, maxWindow)
			}
		}
		if got := w.Size() - before; got*step.grows < 0 || (got == 0) != (step.grows == 0) {
			t.Errorf("%+v: the window went from %d to %d", step, before, w.Size())
		}
		if err := w.check(); err != nil {
			t.Error(err)
		}
	}
}

// Late receipts pause a link only if its messages are mostly superseded.
func TestLinkPauses(t *testing.T) {
	t.Parallel()
	for _, superseded := range []bool{false, true} {
		w := window{size: initialWindow}
		now := time.UnixMilli(1_700_000_000_000)
		for number := range uint64(20) {
			w.add(Flight{Number: number + 1, Weight: 100, At: now, MostlySuperseded: superseded}, true)
			late := time.Duration(number%2) * 50 * time.Millisecond
			now = now.Add(time.Millisecond + late)
			w.Acknowledge(now, number+1, 0)
		}
		if paused := now.Before(w.pausedUntil); paused != superseded || w.pausedUntil.Sub(now) > maxPause {
			t.Errorf("paused = %t for %v, want %t for at most %v", paused, w.pausedUntil.Sub(now), superseded, maxPause)
		}
	}
}

// A full window is probed once per timeout, and only a receipt makes room.
func TestLostReceipts(t *testing.T) {
	t.Parallel()
	w := window{size: initialWindow}
	now := time.UnixMilli(1_700_000_000_000)
	w.progressAt = now
	w.add(Flight{Number: 7, Weight: initialWindow, At: now}, true)
	for _, tt := range []struct {
		after  time.Duration
		number uint64
	}{{time.Second, 0}, {5 * time.Second, 7}, {6 * time.Second, 0}, {time.Hour, 7}} {
		number, isDue := w.Probe(now.Add(tt.after), 5*time.Second)
		if number != tt.number || isDue != (tt.number > 0) || !w.IsFull() {
			t.Errorf("after %v: Probe = %d, %t and full = %t, want %d and a full window", tt.after, number, isDue, w.IsFull(), tt.number)
		}
	}
	w.Acknowledge(now.Add(time.Hour), 7, 0)
	if w.IsFull() {
		t.Error("the window is full after the receipt, want room")
	}
}

// Large messages may take several timeouts on a slow path.
func TestSlowReceiptsAreNotLost(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_700_000_000_000)
	w := window{size: initialWindow, progressAt: now}
	w.add(Flight{Number: 1, Weight: 500_000, At: now}, true)
	if w.isStuck(now.Add(4*time.Second)) || !w.isStuck(now.Add(10*time.Second)) {
		t.Error("want the link stuck after 10s, but not after the 4s that the message takes at 1 Mbit/s")
	}
	for after, want := range map[time.Duration]bool{10 * time.Second: false, time.Minute: true} {
		w.heardAt = now.Add(after)
		if got := w.isStuck(w.heardAt); got != want {
			t.Errorf("after %v with digests but no receipt: stuck = %t, want %t", after, got, want)
		}
	}
}

// A path carries the messages of a window that always has more to send. It keeps them in order.
type path struct {
	minRTT, maxRTT time.Duration
	bytesPerSecond int // 0 means unlimited
	value          int // the weight of an update

	w        window
	now      time.Time
	idleAt   time.Time   // when the line will have carried all messages
	receipts []time.Time // when the receipt for each message in flight arrives
	number   uint64
	rng      *rand.Rand
}

// run sends for the duration d. It returns the weight delivered per second, and the longest time
// that a message waited for the line.
func (p *path) run(d time.Duration) (rate int, queue time.Duration) {
	if p.rng == nil {
		p.w.size, p.now, p.rng = initialWindow, time.UnixMilli(1_700_000_000_000), rand.New(rand.NewPCG(1, 2))
	}
	delivered := 0
	for end := p.now.Add(d); p.now.Before(end); {
		for !p.w.IsFull() {
			weight := max(min(p.w.MessageSize(), p.w.Size()/receiptsPerWindow)/p.value, 1) * p.value
			p.number++
			p.w.add(Flight{Number: p.number, Weight: weight, At: p.now}, true)
			wait := max(p.idleAt.Sub(p.now), 0)
			if queue = max(queue, wait); p.bytesPerSecond > 0 {
				wait += time.Duration(weight) * time.Second / time.Duration(p.bytesPerSecond)
			}
			p.idleAt = p.now.Add(wait)
			p.receipts = append(p.receipts, p.idleAt.Add(p.minRTT+time.Duration(p.rng.Int64N(int64(p.maxRTT-p.minRTT)+1))))
		}
		if p.receipts[0].After(p.now) {
			p.now = p.receipts[0]
		}
		p.receipts = p.receipts[1:]
		delivered += p.w.inFlight[0].Weight
		p.w.Acknowledge(p.now, p.w.inFlight[0].Number, (p.minRTT+p.maxRTT)/2)
	}
	return int(float64(delivered) / d.Seconds()), queue
}

// A path with jitter carries nearly as much as one that always has the longest RTT, and that one
// carries nearly the largest window in each round trip.
func TestJitterIsNotCongestion(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, rtt := range [][2]time.Duration{{80 * ms, 120 * ms}, {20 * ms, 30 * ms}, {2 * ms, 20 * ms}, {10 * ms, 100 * ms}, {50 * ms, 300 * ms}, {400 * ms, 800 * ms}} {
		for _, value := range []int{100, 10_000, 300_000} {
			constant, _ := (&path{minRTT: rtt[1], maxRTT: rtt[1], value: value}).run(100 * rtt[1])
			varying, _ := (&path{minRTT: rtt[0], maxRTT: rtt[1], value: value}).run(100 * rtt[1])
			if limit := int(maxWindow / rtt[1].Seconds()); varying < constant*9/10 || constant < limit*8/10 {
				t.Errorf("RTT %v, values of %d: %d per second with jitter and %d without, want about %d", rtt, value, varying, constant, limit)
			}
		}
	}
}

// A slow line is kept busy, and its queue stays short for as long as the link lasts.
func TestQueueStaysShort(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, tt := range []struct {
		path
		queue time.Duration
	}{
		{path{minRTT: ms, maxRTT: ms, bytesPerSecond: 12_500_000, value: 1000}, 10 * ms},
		{path{minRTT: 50 * ms, maxRTT: 50 * ms, bytesPerSecond: 125_000, value: 1000}, 150 * ms},
		{path{minRTT: 80 * ms, maxRTT: 120 * ms, bytesPerSecond: 125_000, value: 1000}, 500 * ms},
		{path{minRTT: 150 * ms, maxRTT: 150 * ms, bytesPerSecond: 1_250_000, value: 1000}, 250 * ms},
		{path{minRTT: 50 * ms, maxRTT: 50 * ms, bytesPerSecond: 125_000, value: 400_000}, 0},
	} {
		tt.run(10 * time.Second)
		if rate, queue := tt.run(5 * time.Minute); rate < tt.bytesPerSecond*9/10 || queue > tt.queue {
			t.Errorf("RTT %v to %v, values of %d: %d per second with a queue of %v, want about %d and at most %v",
				tt.minRTT, tt.maxRTT, tt.value, rate, queue, tt.bytesPerSecond, tt.queue)
		}
	}
}

// The window recovers when the route becomes longer, and shrinks when the line becomes slower.
func TestPathChanges(t *testing.T) {
	t.Parallel()
	p := &path{minRTT: 10 * time.Millisecond, maxRTT: 10 * time.Millisecond, value: 1000}
	p.run(time.Second)
	p.minRTT, p.maxRTT = 200*time.Millisecond, 200*time.Millisecond
	if p.run(10 * time.Second); p.w.Size() != maxWindow {
		t.Errorf("10s after the route changed: Size() = %d, want %d", p.w.Size(), maxWindow)
	}
	p.bytesPerSecond = 1_250_000
	p.run(20 * time.Second)
	if _, queue := p.run(10 * time.Second); queue > 500*time.Millisecond {
		t.Errorf("20s after the line slowed down: the queue is %v, want at most 500ms", queue)
	}
}

// A node that is short of processor time does not take widely varying RTTs for jitter.
func TestBusyNodeKeepsWindowSmall(t *testing.T) {
	t.Parallel()
	p := &path{minRTT: 10 * time.Millisecond, maxRTT: 100 * time.Millisecond, value: 100}
	p.w.SetBusy(true)
	if p.run(10 * time.Second); p.w.Size() > initialWindow {
		t.Errorf("Size() = %d, want at most %d", p.w.Size(), initialWindow)
	}
}
