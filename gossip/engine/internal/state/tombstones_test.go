package state

import (
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

func TestCollect(t *testing.T) {
	for _, tt := range []struct {
		name    string
		updates []string
		stable  int
		want    string
		through clock.Timestamp // the result of CollectedThrough
	}{{
		"tombstones are dropped up to the stable time",
		[]string{"a1 -k", "a2 live=x", "a3 -l", "a4 -m"}, 3,
		"a: V=4 A=4 floor=3 log=2,4; shows live=x; clean", at(3),
	}, {
		"only the tombstone's replica gets a floor",
		[]string{"a1 k=x", "b2 -k"}, 100,
		"a: V=1 A=1; b: V=2 A=2 floor=2; clean", at(2),
	}, {
		"an expired value counts from its expiry",
		[]string{"a1 k=x expires=50", "a2 l=x expires=51"}, 50,
		"a: V=2 A=2 floor=1 log=2; clean", at(50),
	}, {
		"or from its write, if that is later",
		[]string{"a1 k=x time=60 expires=50"}, 59,
		"a: V=1 A=1 log=1; clean", 0,
	}, {
		"the floor does not fall for an earlier version",
		[]string{"a1 k=x expires=50", "a2 -l"}, 50,
		"a: V=2 A=2 floor=2; clean", at(50),
	}, {
		"a value stays until it expires here",
		[]string{"a1 k=x expires=150"}, 200,
		"a: V=1 A=1 log=1; shows k=x; clean", 0,
	}, {
		"a superseded tombstone is skipped",
		[]string{"a1 -k", "a2 k=x"}, 100,
		"a: V=2 A=2 log=2; shows k=x; clean", 0,
	}, {
		"a relayed space is not collected",
		[]string{"a1 -relay/k", "a2 relay/l=x expires=50"}, 100,
		"a: V=2 A=2 log=1,2; clean", 0,
	}} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.receive(tt.updates...)

			expect(f, fmt.Sprintf("Collect(%d)", tt.stable), f.st.Collect(at(tt.stable)), false)
			f.want(tt.want)
			expect(f, "CollectedThrough", f.st.CollectedThrough(), tt.through)
		})
	}
}

// receiveTombstones applies n tombstones of a, from version 1, that all have the time 1.
func (f *fixture) receiveTombstones(n int) {
	f.t.Helper()
	b := batch{node: "a", through: clock.Version(n)}
	for v := 1; v <= n; v++ {
		b.updates = append(b.updates, fmt.Sprintf("a%d -k%d time=1", v, v))
	}
	f.apply(b, Origin{})
}

func TestCollectInSteps(t *testing.T) {
	runStories(t, []story{
		{"A is left as the proof that the deleted value is dead", func(f *fixture) {
			f.receive("a1 k=x", "a2 -k", "a3 other=x")
			f.st.Collect(at(2) - 1)
			expect(f, "dead updates", f.st.CountDead(), 1)
			expect(f, "a1 is dead", f.isDead("a1", "k"), false)

			f.st.Collect(at(2))
			f.want("a: V=3 A=3 floor=2 log=3; shows other=x; clean")
			expect(f, "dead updates", f.st.CountDead(), 0)
			expect(f, "a1 is dead", f.isDead("a1", "k"), true)
			expect(f, "a3 is dead", f.isDead("a3", "other"), false)
		}},
		{"a collected tombstone no longer hides a late write", func(f *fixture) {
			f.receive("a2 -k")
			f.st.Collect(at(2))
			f.receive("b1 k=x", "b3 l=y")
			f.want("a: V=2 A=2 floor=2; b: V=3 A=3 log=1,3; shows k=x l=y; clean")
			expect(f, "late arrivals", f.st.Events.LateArrivals, 1)
		}},
		{"one call stops at its limit", func(f *fixture) {
			f.receiveTombstones(maxCollectPerCall + 1)
			expect(f, "more after one call", f.st.Collect(at(1)), true)
			expect(f, "dead updates", f.st.CountDead(), 1)

			expect(f, "more after two calls", f.st.Collect(at(1)), false)
			expect(f, "dead updates", f.st.CountDead(), 0)
		}},
		{"a value that expired early waits for a peer's clock", func(f *fixture) {
			f.receive("a1 k=x expires=3600", "a2 -l")
			f.setClock(86400)
			f.st.time.HearTime("peer", at(160))
			f.st.Collect(at(86400))
			f.want("a: V=2 A=2 floor=2 log=1; clean")

			f.st.time.HearTime("peer", at(3600))
			f.st.Collect(at(86400))
			f.want("a: V=2 A=2 floor=2; clean")
		}},
	})
}

// The node has tombstones from the times 1 and 2, and values that expired at 30 and 40.
func TestCollectWithin(t *testing.T) {
	for _, tt := range []struct {
		name   string
		cut    Cutoffs
		within string
		log    string
		kept   int
	}{
		{"only tombstones", Cutoffs{Tombstones: at(100)}, "a4", "3,4", 0},
		{"only expired values", Cutoffs{Expired: at(100)}, "a4", "1,2", 0},
		{"each kind up to its cutoff", Cutoffs{Tombstones: at(1), Expired: at(30)}, "a4", "2,4", 0},
		{"only versions in the vector", AllThrough(at(100)), "a1", "2,3,4", 3},
		{"no replica outside the vector", AllThrough(at(100)), "b4", "1,2,3,4", 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.receive("a1 -k", "a2 -l", "a3 m=x expires=30", "a4 n=x expires=40")

			var kept Kept
			expect(f, "more", f.st.CollectWithin(tt.cut, vectorOf(tt.within), &kept), false)
			expect(f, "the log", formatLog(f.replica("a")), tt.log)
			expect(f, "kept items", len(kept), tt.kept)
			f.check()

			f.st.Requeue(&kept)
			expect(f, "kept items after Requeue", len(kept), 0)
			f.st.Collect(at(100))
			f.want("a: V=4 A=4 floor=4; clean")
		})
	}
}

// Each space's share of DeadMargin lies between the weights of one dead update and two. The map is
// heavy with tombstones (a1, a2), and the register with expired values (a5, a6).
func TestSweep(t *testing.T) {
	const all = "1,2,3,4,5,6"
	for _, tt := range []struct {
		name    string
		cut     Cutoffs
		within  string
		event   func(*State) // happens after the sweep has begun
		log     string
		through clock.Timestamp // the result of CollectedThrough
	}{
		{"drops the heavy kind of each space", AllThrough(at(90)), "a6", nil, "3,4", at(90)},
		{"stays within its vector", AllThrough(at(90)), "a1", nil, "2,3,4,5,6", at(90)},
		{"stays within its cutoffs", Cutoffs{Expired: at(50)}, "a6", nil, "1,2,3,4,6", at(50)},
		{"announces nothing if it drops nothing", AllThrough(at(90)), "b1", nil, all, 0},
		{"ends on a dirty node", AllThrough(at(90)), "a6", (*State).RequireResync, all, 0},
		{"ends in a new era", AllThrough(at(90)), "a6", (*State).forgetSuccessors, all, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.st.cfg.MaxReserve = -1 // see TestReserve for a sweep with a reserve
			f.receive("a1 -k", "a2 -l", "a3 m=x expires=40")
			f.receive("a4 -reg/k", "a5 reg/l=x expires=50", "a6 reg/m=x expires=60")
			sweep := f.st.NewSweep(tt.cut, vectorOf(tt.within))
			if tt.event != nil {
				tt.event(&f.st)
			}

			dropped, more := f.st.ContinueSweep(sweep)
			expect(f, "dropped", dropped, tt.log != all)
			expect(f, "more", more, false)
			expect(f, "the log", formatLog(f.replica("a")), tt.log)
			expect(f, "CollectedThrough", f.st.CollectedThrough(), tt.through)
			f.check()

			f.st.Collect(at(100))
			expect(f, "dead updates after a full collection", f.st.CountDead(), 0)
		})
	}
}

// A sweep that ends between two calls returns the items that it has set aside to the queues.
func TestSweepIsInterrupted(t *testing.T) {
	f := newFixture(t)
	f.st.cfg.MaxReserve = -1
	f.receive("b1 -outside time=0")
	f.receiveTombstones(maxCollectPerCall)
	sweep := f.st.NewSweep(AllThrough(at(1)), vectorOf("a1000"))

	dropped, more := f.st.ContinueSweep(sweep)
	expect(f, "dropped and more", [2]bool{dropped, more}, [2]bool{true, true})
	expect(f, "dead updates", f.st.CountDead(), 2)
	expect(f, "queued items", f.st.CountQueued(), 1)

	f.st.RequireResync()
	dropped, more = f.st.ContinueSweep(sweep)
	expect(f, "dropped and more when dirty", [2]bool{dropped, more}, [2]bool{false, false})
	expect(f, "queued items when dirty", f.st.CountQueued(), 2)
	f.check()
}
