package clock_test

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// usual is the longest expected interval between calls to Look.
const usual = 8 * time.Second

// testCluster is a group of members whose clocks are skewed from the true time, now.
type testCluster struct {
	now     time.Time
	members []*testMember
}

type testMember struct {
	clock.Cluster
	name string
	skew time.Duration
	down bool
}

func newTestCluster(skews ...time.Duration) *testCluster {
	w := &testCluster{now: time.UnixMilli(1_700_000_000_000)}
	for _, s := range skews {
		w.join(s)
	}
	return w
}

func (w *testCluster) join(skew time.Duration) *testMember {
	c := &testMember{name: fmt.Sprint("m", len(w.members)), skew: skew}
	w.members = append(w.members, c)
	return c
}

// clock returns the reading of c's local clock.
func (w *testCluster) clock(c *testMember) time.Time { return w.now.Add(c.skew) }

// measure gives a a reading of b's clock, with a round-trip time of took.
func (w *testCluster) measure(a, b *testMember, took time.Duration) {
	a.Look(w.now, w.clock(a), usual)
	b.Look(w.now, w.clock(b), usual)
	ahead := func(t time.Time) time.Duration { return t.Sub(w.clock(a)) }
	a.Hear(b.name, clock.Reading{
		Ahead: ahead(w.clock(b)), Bound: took / 2, Time: ahead(b.Time(w.clock(b))), Told: b.HasBegun(),
	}, len(w.members)-1)
}

// round advances time by a second and lets every member measure every other.
func (w *testCluster) round() {
	w.now = w.now.Add(time.Second)
	for _, a := range w.members {
		for _, b := range w.members {
			if a != b && !a.down && !b.down {
				w.measure(a, b, 20*time.Millisecond)
			}
		}
	}
}

// off returns how far c's cluster time is ahead of the true time.
func (w *testCluster) off(c *testMember) time.Duration { return c.Time(w.clock(c)).Sub(w.now) }

// checkOffset checks that every member's cluster time is want ahead of the true time, within the
// tolerance.
func (w *testCluster) checkOffset(t *testing.T, when string, want time.Duration) {
	t.Helper()
	for _, c := range w.members {
		if got := w.off(c); !c.down && (got-want).Abs() > clock.Tolerance {
			t.Errorf("%s: %s, with a skew of %v, has a cluster time offset of %v, want %v", when, c.name, c.skew, got, want)
		}
	}
}

// Among three or more members, one wrong clock never affects the cluster time, however it is set,
// and its node knows the error.
func TestOneWrongClock(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		skew := rapid.Custom(func(r *rapid.T) time.Duration {
			s := rapid.SampledFrom([]time.Duration{time.Second, time.Minute, time.Hour, 50 * 365 * 24 * time.Hour}).Draw(r, "unit")
			return s * time.Duration(rapid.IntRange(-3, 3).Draw(r, "times"))
		})
		w := newTestCluster(make([]time.Duration, rapid.IntRange(3, 6).Draw(r, "members"))...)
		wrong := w.members[rapid.IntRange(0, len(w.members)-1).Draw(r, "wrong")]
		wrong.skew = skew.Draw(r, "skew")
		w.round()
		for range rapid.IntRange(0, 5).Draw(r, "steps") {
			wrong.skew = skew.Draw(r, "skew")
			w.round()
			for _, c := range w.members {
				if got := w.off(c); got.Abs() > clock.Tolerance {
					r.Fatalf("%s has a cluster time offset of %v with one clock %v ahead, want 0", c.name, got, wrong.skew)
				}
				want := c.skew
				if want.Abs() <= clock.Tolerance {
					want = 0
				}
				if got, sure := c.Off(); !sure || (got-want).Abs() > clock.Tolerance {
					r.Fatalf("%s: Off = %v, %v; want %v, true", c.name, got, sure, c.skew)
				}
			}
		}
	})
}

// Two members cannot tell which clock is right, so the established time continues.
func TestTwoClocks(t *testing.T) {
	for _, skew := range []time.Duration{-2 * time.Hour, -9 * time.Minute, 9 * time.Minute, time.Hour} {
		w := newTestCluster(0)
		w.members[0].Begin()
		b := w.join(skew) // has no established time
		w.round()
		w.checkOffset(t, "a newcomer", 0)
		b.Begin()
		w.round()
		w.checkOffset(t, "later", 0)
		for i, c := range w.members {
			want := skew * time.Duration(2*i-1)
			if got, sure := c.Off(); got != want || sure {
				t.Errorf("%s: Off = %v, %v; want %v, false", c.name, got, sure, want)
			}
		}
		w.members[0].skew = -skew
		w.round()
		w.checkOffset(t, "the first one's clock is set", 0)
		w.members[0].skew, b.skew = 0, 0
		w.round()
		w.checkOffset(t, "both clocks are corrected", 0)
		if got, sure := b.Off(); got != 0 || !sure {
			t.Errorf("Off with two correct clocks = %v, %v; want 0, true", got, sure)
		}

		w = newTestCluster(0, skew)
		for _, c := range w.members {
			c.Begin()
		}
		w.round()
		for i, c := range w.members {
			other := w.members[1-i].skew - c.skew
			before, after := c.Split()
			if w.off(c) != c.skew || before != max(-other, 0) || after != max(other, 0) {
				t.Errorf("both had written before they met: %s has an offset of %v, and Split = %v, %v; want %v, and the other time at %v",
					c.name, w.off(c), before, after, c.skew, other)
			}
		}
	}
}

// One machine under several names cannot take a node with data away from its own time.
func TestFalseMajority(t *testing.T) {
	type reading struct {
		name   string
		source clock.Source
	}
	guests := []reading{{"a", clock.Guest}, {"b", clock.Guest}, {"a", clock.Guest}}
	for name, tc := range map[string]struct {
		readings    []reading
		ahead, want time.Duration
	}{
		"fast guests":        {guests, time.Hour, 0},
		"slow guests":        {guests, -time.Hour, 0},
		"renamed member":     {[]reading{{name: "a"}, {name: "b"}, {name: "b"}, {name: "c"}}, time.Hour, 0},
		"concurrent members": {[]reading{{name: "a"}, {name: "b"}, {name: "a"}}, time.Hour, time.Hour},
		"server":             {[]reading{{"a", clock.Server}}, time.Hour, time.Hour},
	} {
		var c clock.Cluster
		c.Begin()
		for i, r := range tc.readings {
			c.Hear(r.name, clock.Reading{Ahead: tc.ahead, Time: tc.ahead, Told: true, Source: r.source}, min(i+1, 2))
		}

		now := time.UnixMilli(1_700_000_000_000)
		if got := c.Time(now).Sub(now); got != tc.want {
			t.Errorf("%s: offset = %v, want %v", name, got, tc.want)
		}
		if before, after := c.Split(); after-before != tc.ahead-tc.want {
			t.Errorf("%s: Split = %v, %v; want the other time at %v", name, before, after, tc.ahead-tc.want)
		}
	}
}

// The cluster time follows the majority, and a lone node follows its own clock.
func TestMajorityAndLoneNode(t *testing.T) {
	w := newTestCluster(0, 0, 0)
	w.round()
	w.members[0].skew, w.members[1].skew = time.Hour, time.Hour
	w.round()
	w.round()
	w.checkOffset(t, "two of three are set", time.Hour)
	w.members[0].skew, w.members[1].skew = 0, 0
	w.round()
	w.round()
	w.checkOffset(t, "they are set back", 0)

	alone := newTestCluster(time.Hour)
	c := alone.members[0]
	c.Look(alone.now, alone.clock(c), usual)
	alone.checkOffset(t, "alone", time.Hour)
	c.skew = 0
	c.Look(alone.now, alone.clock(c), usual)
	alone.checkOffset(t, "alone, and corrected", 0)
}

// A forward jump means that the clock was set or the node slept. The node is in doubt until it
// hears from a member.
func TestForwardJump(t *testing.T) {
	for _, slept := range []bool{false, true} {
		w := newTestCluster(0, 0, 0, 0, 0)
		w.round()
		c := w.members[0]
		if slept {
			w.now = w.now.Add(time.Hour)
		} else {
			c.skew = time.Hour
		}
		c.Look(w.now, w.clock(c), usual)
		if !c.Doubts(w.now, time.Second) || c.Doubts(w.now.Add(time.Second), time.Second) {
			t.Errorf("slept %v: want Doubts to be true for exactly the timeout", slept)
		}
		w.measure(c, w.members[1], 20*time.Millisecond)
		if got := w.off(c); got.Abs() > clock.Tolerance || c.Doubts(w.now, time.Second) {
			t.Errorf("slept %v: after one reading, offset = %v and Doubts = %v; want 0, false", slept, got, c.Doubts(w.now, time.Second))
		}
	}
}

// The wall clock and the timer clock are not read at the same instant. Back-and-forth jitter never
// adds up to a step, but repeated small backward steps do.
func TestJitter(t *testing.T) {
	for _, jitter := range []time.Duration{100 * time.Nanosecond, 5 * time.Millisecond} {
		w := newTestCluster(0, time.Hour, time.Hour)
		w.round()
		c := w.members[0]
		for range 10_000 {
			c.skew ^= jitter
			c.Look(w.now, w.clock(c), usual)
		}
		w.checkOffset(t, fmt.Sprint("jitter of ", jitter), time.Hour)
	}
	w := newTestCluster(0, 0, 0)
	w.round()
	c := w.members[0]
	for range 10_000 {
		c.skew -= 300 * time.Microsecond
		c.Look(w.now, w.clock(c), usual)
	}
	w.checkOffset(t, "set back bit by bit", 0)
	if n := testing.AllocsPerRun(100, func() {
		c.skew ^= 1
		c.Look(w.now, w.clock(c), usual)
	}); n > 0 {
		t.Errorf("Look makes %v allocations, want 0", n)
	}
}

// An offset within its error bound is ignored, a more precise reading wins, and forgotten members
// do not count.
func TestReadings(t *testing.T) {
	var c clock.Cluster
	now := time.UnixMilli(1_700_000_000_000)
	at := func() time.Duration { return c.Time(now).Sub(now) }
	hear := func(member string, ahead, bound time.Duration) {
		c.Hear(member, clock.Reading{Ahead: ahead, Bound: bound}, 2)
	}
	hear("a", 4*time.Second, 5*time.Second)
	hear("b", 4*time.Second, 5*time.Second)
	if got := at(); got != 0 {
		t.Errorf("offset with imprecise readings = %v, want 0", got)
	}
	hear("a", 4*time.Second, time.Millisecond)
	hear("b", 4*time.Second, time.Millisecond)
	hear("b", 0, 5*time.Second)
	if got := at(); got != 4*time.Second {
		t.Errorf("offset with two precise readings = %v, want 4s", got)
	}
	c.Forget("a")
	c.Forget("b")
	if got := at(); got != 0 {
		t.Errorf("offset after Forget = %v, want 0", got)
	}
}
