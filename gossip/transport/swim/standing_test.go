package swim

import (
	"bytes"
	"testing"
	"time"
)

// Of two processes of one name exactly one yields, whatever they can say for themselves; and
// their answers say it whole.
func TestStanding(t *testing.T) {
	earlier, later := bytes.Repeat([]byte{1}, incarnationBytes), bytes.Repeat([]byte{2}, incarnationBytes)
	for flags := range 16 {
		a := standing{earlier, flags&1 != 0, flags&2 != 0}
		b := standing{later, flags&4 != 0, flags&8 != 0}
		if a.yieldsTo(b) == b.yieldsTo(a) {
			t.Errorf("%+v and %+v: both yield, or none: %v", a, b, a.yieldsTo(b))
		}
		if replaced := a.returned && b.settled; a.yieldsTo(b) != replaced {
			t.Errorf("the earlier %+v yields to %+v: %v, want %v", a, b, !replaced, replaced)
		}
		for _, s := range []standing{a, b} {
			got, ok := decodeStanding(s.encode())
			if !ok || !bytes.Equal(got.incarnation, s.incarnation) || got.settled != s.settled || got.returned != s.returned {
				t.Errorf("%+v is read as %+v, %v", s, got, ok)
			}
		}
	}
}

// attendee is an attendance with a clock and peers that a test controls.
type attendee struct {
	attendance
	now             time.Time
	present, failed int
}

// newAttendee returns the attendance of a process whose Start has just returned.
func newAttendee(present int) *attendee {
	a := &attendee{now: time.Now(), present: present}
	a.counts = func() (int, int) { return a.present, a.failed }
	a.start(a.now)
	return a
}

// run lets the process run for a while with the given peers.
func (a *attendee) run(d time.Duration, present, failed int) {
	a.present, a.failed = present, failed
	for range d / time.Second {
		a.pause(time.Second)
		a.tick(a.now)
	}
}

func (a *attendee) pause(d time.Duration) { a.now = a.now.Add(d) }

func TestAttendance(t *testing.T) {
	const second, long = time.Second, 2 * probation
	for _, tt := range []struct {
		name              string
		peers             int // when Start returns
		then              func(a *attendee)
		settled, returned bool
	}{
		{"just started", 3, func(*attendee) {}, true, false},
		{"alone", 0, func(a *attendee) { a.run(long, 0, 0) }, false, false},
		{"joined since the last tick", 0, func(a *attendee) { a.present = 1 }, true, false},
		{"busy", 3, func(a *attendee) { a.pause(longStop) }, true, false},
		{"suspended before the first tick", 3, func(a *attendee) { a.pause(longStop + second) }, true, true},
		{"suspended for long", 3, func(a *attendee) { a.pause(long); a.run(second, 3, 0) }, true, true},
		{"suspended long ago", 3, func(a *attendee) { a.pause(long); a.run(long, 3, 0) }, true, false},
		{"one of three fails", 3, func(a *attendee) { a.run(second, 2, 1) }, true, false},
		{"cut off since the last tick", 3, func(a *attendee) { a.present, a.failed = 1, 2 }, true, true},
		{"just reconnected", 3, func(a *attendee) { a.run(second, 1, 2); a.run(second, 3, 0) }, true, true},
		{"reconnected long ago", 3, func(a *attendee) { a.run(second, 1, 2); a.run(long, 3, 0) }, true, false},
		{"cut off until it forgot its peers", 3, func(a *attendee) { a.run(second, 0, 3); a.run(long, 0, 0); a.run(second, 3, 0) }, true, true},
		{"in a majority that forgot a peer", 2, func(a *attendee) { a.run(second, 1, 1); a.run(long, 1, 0) }, true, false},
	} {
		a := newAttendee(tt.peers)
		tt.then(a)
		if s := a.standing(a.now, nil); s.settled != tt.settled || s.returned != tt.returned {
			t.Errorf("%s: got %+v, want settled %t and returned %t", tt.name, s, tt.settled, tt.returned)
		}
	}
}

// The tick reports a suspension once, even if a request for the standing noticed it first.
func TestTickReportsSuspension(t *testing.T) {
	a := newAttendee(1)
	a.pause(longStop + time.Second)
	a.standing(a.now, nil)
	if first, second := a.tick(a.now), a.tick(a.now); !first || second {
		t.Errorf("ticks reported %t and %t, want true and false", first, second)
	}
}

// A process that has yielded does not make the other one yield as well by finding a peer.
func TestYieldIsFinal(t *testing.T) {
	earlier := standing{incarnation: bytes.Repeat([]byte{1}, incarnationBytes), returned: true}
	later := bytes.Repeat([]byte{2}, incarnationBytes)
	a := newAttendee(0)
	if !a.yieldTo(a.now, later, earlier) {
		t.Fatal("the later process keeps the name without any peer")
	}
	a.present = 1
	if earlier.yieldsTo(a.standing(a.now, later)) {
		t.Error("both processes yield")
	}
}
