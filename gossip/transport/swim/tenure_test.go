//go:build long || race

// CI runs these tests only with the race detector.

package swim

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
)

// For every combination of tenures, exactly one of two processes with the same name yields.
// Tenures survive encoding.
func TestTenure(t *testing.T) {
	earlier, later := bytes.Repeat([]byte{1}, meta.IncarnationSize), bytes.Repeat([]byte{2}, meta.IncarnationSize)
	with := func(incarnation []byte, flags int) tenure {
		return tenure{incarnation, flags&1 != 0, flags&2 != 0, flags&4 != 0, false, false}
	}
	for flags := range 64 {
		a, b := with(earlier, flags), with(later, flags>>3)
		if a.yieldsTo(b) == b.yieldsTo(a) {
			t.Errorf("%+v and %+v: yieldsTo = %v at both ends, want exactly one to yield", a, b, a.yieldsTo(b))
		}
		if replaced := b.settled && (a.returned || b.successor); a.yieldsTo(b) != replaced {
			t.Errorf("the earlier %+v yields to %+v: %v, want %v", a, b, !replaced, replaced)
		}
		if got, ok := decodeTenure(a.encode()); !ok || !reflect.DeepEqual(got, a) {
			t.Errorf("%+v was decoded as %+v, %v", a, got, ok)
		}
		if a.supersedes, b.superseded = true, true; a.yieldsTo(b) == b.yieldsTo(a) {
			t.Errorf("%+v and %+v: yieldsTo = %v at both ends, want exactly one to yield", a, b, a.yieldsTo(b))
		}
	}
}

// testTracker is a tenureTracker with a clock and peers that a test controls.
type testTracker struct {
	tenureTracker
	now             time.Time
	present, failed int
}

// newTestTracker returns the attendance of a process whose Start has just returned.
func newTestTracker(live int) *testTracker {
	a := &testTracker{now: time.Now(), present: live}
	a.counts = func() (int, int) { return a.present, a.failed }
	a.start(a.now, meta.Process{})
	return a
}

// run lets the process run for a while with the given peers.
func (a *testTracker) run(d time.Duration, live, failed int) {
	a.present, a.failed = live, failed
	for range d / time.Second {
		a.pause(time.Second)
		a.tick(a.now)
	}
}

func (a *testTracker) pause(d time.Duration) { a.now = a.now.Add(d) }

func TestTenureTracker(t *testing.T) {
	const second, long = time.Second, 2 * clockMargin
	for _, tt := range []struct {
		name              string
		peers             int // when Start returns
		then              func(a *testTracker)
		settled, returned bool
	}{
		{"just started", 3, func(*testTracker) {}, true, false},
		{"alone", 0, func(a *testTracker) { a.run(long, 0, 0) }, false, false},
		{"ready alone", 0, func(a *testTracker) { a.markReady() }, true, false},
		{"joined since the last tick", 0, func(a *testTracker) { a.present = 1 }, true, false},
		{"busy", 3, func(a *testTracker) { a.pause(maxStall) }, true, false},
		{"suspended before the first tick", 3, func(a *testTracker) { a.pause(maxStall + second) }, true, true},
		{"suspended for long", 3, func(a *testTracker) { a.pause(long); a.run(second, 3, 0) }, true, true},
		{"suspended long ago", 3, func(a *testTracker) { a.pause(long); a.run(long, 3, 0) }, true, false},
		{"one of three fails", 3, func(a *testTracker) { a.run(second, 2, 1) }, true, false},
		{"cut off since the last tick", 3, func(a *testTracker) { a.present, a.failed = 1, 2 }, true, true},
		{"just reconnected", 3, func(a *testTracker) { a.run(second, 1, 2); a.run(second, 3, 0) }, true, true},
		{"reconnected long ago", 3, func(a *testTracker) { a.run(second, 1, 2); a.run(long, 3, 0) }, true, false},
		{"cut off until it forgot its peers", 3, func(a *testTracker) { a.run(second, 0, 3); a.run(long, 0, 0); a.run(second, 3, 0) }, true, true},
		{"in a majority that forgot a peer", 2, func(a *testTracker) { a.run(second, 1, 1); a.run(long, 1, 0) }, true, false},
	} {
		a := newTestTracker(tt.peers)
		tt.then(a)
		if s := a.toward(a.now, nil, meta.NewIncarnation(a.now)); s.settled != tt.settled || s.returned != tt.returned {
			t.Errorf("%s: got %+v, want settled %t and returned %t", tt.name, s, tt.settled, tt.returned)
		}
	}
}

// An absence counts toward a process that started during it, however late the two meet.
func TestAbsenceDoesNotExpire(t *testing.T) {
	a := newTestTracker(1)
	a.pause(time.Hour)
	replacement := meta.NewIncarnation(a.now.Add(-time.Minute))
	a.run(time.Hour, 1, 0)
	if s := a.toward(a.now, nil, replacement); !s.returned {
		t.Errorf("got %+v, want returned", s)
	}
}

// The tick reports a suspension once, even if a request for the tenure noticed it first.
func TestTickReportsSuspension(t *testing.T) {
	a := newTestTracker(1)
	a.pause(maxStall + time.Second)
	a.toward(a.now, nil, meta.NewIncarnation(a.now))
	if first, second := a.tick(a.now), a.tick(a.now); !first || second {
		t.Errorf("ticks reported %t and %t, want true and false", first, second)
	}
}

// A process that has yielded does not make the other one yield as well by finding a peer.
func TestYieldIsFinal(t *testing.T) {
	earlier := tenure{incarnation: bytes.Repeat([]byte{1}, meta.IncarnationSize), returned: true}
	later := bytes.Repeat([]byte{2}, meta.IncarnationSize)
	a := newTestTracker(0)
	if !a.yieldTo(a.now, later, earlier) {
		t.Fatal("the later process keeps the name without any peer")
	}
	a.present = 1
	if earlier.yieldsTo(a.toward(a.now, later, earlier.incarnation)) {
		t.Error("both processes yield")
	}
}
