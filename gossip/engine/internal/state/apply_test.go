package state

import (
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The node has a2 and self1. Replica b is retired at version 2, c is pruned, and d is unknown.
func TestClassify(t *testing.T) {
	for _, tt := range []struct {
		name   string
		batch  batch
		isFull bool // MaxReplicas has been reached
		want   BatchClass
	}{
		{"continues at V", batch{"a", 2, 3, nil}, false, BatchApplicable},
		{"repeats known versions", batch{"a", 0, 1, nil}, false, BatchApplicable},
		{"starts above V", batch{"a", 3, 4, nil}, false, BatchAfterGap},
		{"starts a new replica", batch{"d", 0, 1, nil}, false, BatchApplicable},
		{"skips the start of a new replica", batch{"d", 1, 2, nil}, false, BatchAfterGap},
		{"starts a replica without room", batch{"d", 0, 1, nil}, true, BatchRejected},
		{"needs no room for a known replica", batch{"a", 2, 3, nil}, true, BatchApplicable},
		{"ends at the final version", batch{"b", 0, 2, nil}, false, BatchApplicable},
		{"exceeds the final version", batch{"b", 0, 3, nil}, false, BatchRejected},
		{"belongs to a pruned replica", batch{"c", 0, 1, nil}, false, BatchPruned},
		{"echoes this node's writes", batch{"self", 0, 1, nil}, false, BatchApplicable},
		{"has a write that this node never made", batch{"self", 1, 2, nil}, false, BatchConflicting},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.receive("a2 k=x")
			own := []*model.Update{parseUpdate("self1 own=x")}
			f.st.ApplyOwn(f.st.GetOrAddReplica(f.st.Self), f.st.Space("map"), own, &f.changes)
			f.merge(message.Retirement{Node: "b", Gone: 1, Final: 2}, 0)
			f.merge(message.Retirement{Node: "c", Vanished: []uint64{1}}, 0)
			if tt.isFull {
				f.st.cfg.MaxReplicas = 2
			}

			r, class := f.st.Classify(tt.batch.build())
			expect(f, fmt.Sprintf("the class of %+v", tt.batch), class, tt.want)
			expect(f, "a replica is returned", r != nil, tt.want == BatchApplicable)
			f.check()
		})
	}
}

// refuseKey is a Config.Rights that refuses all writes to one key.
type refuseKey string

func (key refuseKey) Refuses(u *model.Update) bool { return string(u.Key) == string(key) }

// The node has "a1 k=1". It accepts timestamps up to 700, has room for one more space, and refuses
// the key "secret".
func TestApplyUpdates(t *testing.T) {
	for _, tt := range []struct {
		name      string
		batch     batch
		outcome   Outcome
		want      string
		heldUntil int // when the hold of a ends, or 0 if there is none
	}{{
		name:    "new updates advance V",
		batch:   batch{"a", 1, 3, []string{"a2 l=2", "a3 m=3"}},
		outcome: Outcome{Applied: 2},
		want:    "a: V=3 A=3 log=1,2,3; shows k=1 l=2 m=3; clean",
	}, {
		name:    "a duplicate changes nothing",
		batch:   batch{"a", 0, 1, []string{"a1 k=1"}},
		outcome: Outcome{Redundant: 1},
		want:    "a: V=1 A=1 log=1; shows k=1; clean",
	}, {
		name:  "an old batch does not lower V",
		batch: batch{"a", 0, 0, nil},
		want:  "a: V=1 A=1 log=1; shows k=1; clean",
	}, {
		name:    "an overlapping batch adds its new part",
		batch:   batch{"a", 0, 2, []string{"a1 k=1", "a2 l=2"}},
		outcome: Outcome{Applied: 1, Redundant: 1},
		want:    "a: V=2 A=2 log=1,2; shows k=1 l=2; clean",
	}, {
		name:    "V covers the holes before and after an update",
		batch:   batch{"a", 1, 5, []string{"a3 l=3"}},
		outcome: Outcome{Applied: 1},
		want:    "a: V=5 A=5 log=1,3; shows k=1 l=3; clean",
	}, {
		name:    "an unauthorized update leaves a hole",
		batch:   batch{"a", 1, 3, []string{"a2 secret=2", "a3 l=3"}},
		outcome: Outcome{Applied: 2},
		want:    "a: V=3 A=3 log=1,3; shows k=1 l=3; clean",
	}, {
		name:    "a timestamp at the limit is accepted",
		batch:   batch{"a", 1, 2, []string{"a2 l=2 time=700"}},
		outcome: Outcome{Applied: 1},
		want:    "a: V=2 A=2 log=1,2; shows k=1 l=2; clean",
	}, {
		name:      "a future timestamp holds its update and the hole before it",
		batch:     batch{"a", 1, 4, []string{"a2 l=2", "a4 m=4 time=750"}},
		outcome:   Outcome{Applied: 1},
		want:      "a: V=2 A=2 log=1,2; shows k=1 l=2; clean",
		heldUntil: 150,
	}, {
		name:    "a known dependency causes no wait",
		batch:   batch{"a", 1, 2, []string{"a2 l=2 deps=a1"}},
		outcome: Outcome{Applied: 1},
		want:    "a: V=2 A=2 log=1,2; shows k=1 l=2; clean",
	}, {
		name:      "a missing dependency holds the rest for a Timeout",
		batch:     batch{"a", 1, 4, []string{"a3 l=3 deps=b1", "a4 m=4"}},
		outcome:   Outcome{Refused: true},
		want:      "a: V=2 A=2 log=1; shows k=1; clean",
		heldUntil: 105,
	}, {
		name:      "a space without room holds the rest for an Interval",
		batch:     batch{"a", 1, 5, []string{"a2 third/k=2", "a4 fourth/k=4", "a5 l=5"}},
		outcome:   Outcome{Applied: 1, Refused: true},
		want:      "a: V=3 A=3 log=1,2; shows k=1; clean",
		heldUntil: 101,
	}} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.st.cfg.Rights = refuseKey("secret")
			f.receive("a1 k=1")

			expect(f, "the outcome", f.apply(tt.batch, Origin{}), tt.outcome)
			f.want(tt.want)

			for _, now := range []int{100, 101, 104, 105, 149, 150} {
				isHeld := f.st.IsHeld(at(now).Time(), f.replica("a"))
				expect(f, fmt.Sprint("held at ", now), isHeld, now < tt.heldUntil)
			}
		})
	}
}

func TestHoldsEnd(t *testing.T) {
	runStories(t, []story{
		{"when the dependency arrives", func(f *fixture) {
			f.receive("a1 k=x deps=b2", "b1 l=y")
			expect(f, "the awaited dependency", f.st.AwaitedDep(f.replica("a")), parseDot("b2"))

			f.receive("b2 l=z")
			expect(f, "held", f.st.IsHeld(f.now, f.replica("a")), false)

			f.receive("a1 k=x deps=b2")
			f.want("a: V=1 A=1 log=1; b: V=2 A=2 log=2; shows k=x l=z; clean")
		}},
		{"when the timestamp is near, and only then move the hybrid clock", func(f *fixture) {
			f.receive("a1 k=x", "a2 k=y time=750")
			expect(f, "the hybrid clock", f.st.time.HLC.Last(), at(1))

			f.setClock(150)
			f.receive("a2 k=y time=750")
			expect(f, "the hybrid clock", f.st.time.HLC.Last(), at(750))
			f.want("a: V=2 A=2 log=2; shows k=y; clean")
		}},
	})
}

// An update has waited a whole Timeout for b1, and arrives again.
func TestLostDependency(t *testing.T) {
	const skipped, waiting = "a: V=1 A=1 log=1; shows k=x; clean", "a: V=0; clean"
	has, lacks := vectorOf("a1,b1"), vectorOf("a1")
	for _, tt := range []struct {
		name      string
		isRetired bool
		from      Origin
		want      string
		isHeld    bool
	}{
		{"a running replica is always awaited", false, Origin{Vector: lacks}, waiting, true},
		{"a sender that has it extends the wait", true, Origin{Vector: has}, waiting, true},
		{"a sender that lacks it ends the wait", true, Origin{Vector: lacks, MayShowVector: true}, skipped, false},
		{"a vector is awaited without a new hold", true, Origin{MayShowVector: true}, waiting, false},
		{"the timeout decides if no vector will come", true, Origin{}, skipped, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			if tt.isRetired {
				f.merge(message.Retirement{Node: "b", Gone: 1, Final: 1}, 0)
			}
			b := batch{"a", 0, 1, []string{"a1 k=x deps=b1"}}
			f.apply(b, tt.from)
			f.want(waiting)

			f.setClock(105)
			outcome := f.apply(b, tt.from)
			f.want(tt.want)
			expect(f, "refused", outcome.Refused, tt.want == waiting)
			expect(f, "held", f.st.IsHeld(f.now, f.replica("a")), tt.isHeld)
		})
	}
}

// The rows are those of the example in the comment on Replica.
func TestReplicaExample(t *testing.T) {
	f := newFixture(t)
	for _, row := range []struct {
		name string
		step func()
		want string // V, H, A, floor, head, E, and the log
	}{
		{"at first", func() { f.receive("x1 a=1", "x2 b=2", "x3 c=3") }, "3 0 3 0 3 0 1,2,3"},
		{"a digest lists 6", func() { f.st.RecordHeads(vectorOf("x6").Entries()) }, "3 0 3 0 6 0 1,2,3"},
		{"a batch skips 4", func() {
			f.replica("x").NoteHole(5) // the engine makes these two calls for an open hole
			f.st.RaiseHorizonTo(vectorOf("x6"), nil)
			f.receive("x5 other=5")
		}, "5 6 3 0 6 5 1,2,3,5"},
		{"the next batch brings 6", func() { f.receive("x6 -k") }, "6 6 6 0 6 5 1,2,3,5,6"},
		{"the tombstone is collected", func() { f.st.Collect(at(6)) }, "6 6 6 6 6 6 1,2,3,5"},
	} {
		row.step()
		f.check()

		x := f.replica("x")
		bounds := fmt.Sprint(x.Version, x.Horizon, x.Accounted, x.Floor, x.Head, x.supersededElsewhere)
		expect(f, row.name, bounds+" "+formatLog(x), row.want)
	}
	expect(f, "x4 is dead", f.isDead("x4", "k"), true)
}
