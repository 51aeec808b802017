package schedule

import (
	"math/bits"
	"time"
)

// A Timer decides when the next round starts. The interval between rounds drops to a minimum when
// there is news, doubles back to the normal interval, and grows to a maximum while peers are in sync.
type Timer struct {
	min, normal, max time.Duration

	interval   time.Duration
	eager      int // the number of rounds before the interval grows again
	last, next time.Time
}

// NewTimer returns a timer at the normal interval, whose first round is due after delay.
func NewTimer(now time.Time, delay, min, normal, max time.Duration) Timer {
	return Timer{min: min, normal: normal, max: max, interval: normal, last: now, next: now.Add(delay)}
}

// Last returns the time of the last round.
func (t *Timer) Last() time.Time { return t.last }

// Next returns the time at which the next round is due.
func (t *Timer) Next() time.Time { return t.next }

// Interval returns the current time between rounds.
func (t *Timer) Interval() time.Duration { return t.interval }

// IsEager reports whether the rounds that [Timer.Hurry] asked for are still in progress.
func (t *Timer) IsEager() bool { return t.eager > 0 }

// Start records that a round starts now, and schedules the next. alone means that there are no peers.
func (t *Timer) Start(now time.Time, alone bool) {
	switch {
	case t.eager > 0:
		t.eager--
	case alone:
		t.interval = t.max
	case t.interval < t.normal:
		t.interval = min(2*t.interval, t.normal)
	}
	t.last, t.next = now, now.Add(t.interval)
}

// Hurry brings the next round forward, because peers may lack something. The minimum interval then
// applies to as many rounds as an epidemic needs to reach nearly all of the given number of peers.
func (t *Timer) Hurry(now time.Time, peers int) { t.hurry(now, epidemicRounds(peers)) }

// HurryBriefly is like [Timer.Hurry], with half as many rounds at the minimum interval. It does not
// reduce the number of such rounds that remain from an earlier call.
func (t *Timer) HurryBriefly(now time.Time, peers int) {
	t.hurry(now, max(t.eager, epidemicRounds(peers)/2))
}

func epidemicRounds(peers int) int { return bits.Len(uint(peers)) + 2 }

func (t *Timer) hurry(now time.Time, eager int) {
	t.interval, t.eager = t.min, eager
	soon := t.last.Add(t.interval)
	if soon.Before(now) {
		soon = now
	}
	t.advanceTo(soon)
}

// RunNow makes the next round due, however recent the last one was.
func (t *Timer) RunNow(now time.Time) { t.advanceTo(now) }

// Wake undoes [Timer.Relax], because there may be something to repair.
func (t *Timer) Wake() {
	if t.interval > t.normal {
		t.interval = t.normal
		t.advanceTo(t.last.Add(t.interval))
	}
}

// WakeSoon is like [Timer.Wake], but brings the round no closer than the minimum interval from now. That
// gives updates in flight time to arrive, which the round would otherwise find missing.
func (t *Timer) WakeSoon(now time.Time) {
	if t.interval > t.normal {
		t.interval = t.normal
		t.advanceTo(now.Add(max(t.min, t.last.Add(t.interval).Sub(now))))
	}
}

// Relax doubles the interval beyond the normal one, because a peer was in sync.
func (t *Timer) Relax() {
	if t.interval >= t.normal {
		t.interval = min(2*t.interval, t.max)
		t.next = t.last.Add(t.interval)
	}
}

// CheckClock makes a round due now if the clock was set back, so that rounds don't wait until it has
// caught up.
func (t *Timer) CheckClock(now time.Time) {
	if now.Before(t.last) {
		t.last, t.next = now, now
	}
}

func (t *Timer) advanceTo(soon time.Time) {
	if soon.Before(t.next) {
		t.next = soon
	}
}
