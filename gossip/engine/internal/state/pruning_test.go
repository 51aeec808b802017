package state

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// proof identifies the view in which the members have agreed to prune a.
const proof = 7

// pruningOfA returns the retirement that prunes a at a version, or revives it if turn is odd.
func pruningOfA(version clock.Version, turn uint64) message.Retirement {
	p := message.Pruning{Epoch: 1, Version: version, Turn: turn}
	t := message.Retirement{Node: "a", Prunings: []message.Pruning{p}, Proof: proof}
	if !p.IsRevived() {
		t.Vanished = []uint64{1}
	}
	return t
}

// A vector that was received before a pruning can hold later updates, which may explain its sender's holes.
func TestDisputesPruning(t *testing.T) {
	f := newFixture(t)
	f.merge(pruningOfA(1, 0), 0)
	for theirs, want := range map[string]bool{"a1,b3": false, "a2,b3": true, "b3": false} {
		expect(f, "disputed by "+theirs, f.st.DisputesPruning(vectorOf(theirs)), want)
	}
}

// The node has collected the tombstone a1. It may then agree to the pruning, and receive more.
// Pruning sets H to V, because no further update is awaited. A node that still retains a value of
// the replica lacks its replacement, and so is uninformed.
func TestPrune(t *testing.T) {
	// The stores of releases 0.2 and 0.3 record no version, so their prunings count as sealed.
	unversioned := message.Retirement{Node: "a", Vanished: []uint64{1}, Proof: proof}
	for _, tt := range []struct {
		name       string
		agreed     bool
		later      []string
		retirement message.Retirement
		pinned     uint64
		want       string
		hooks      string
		objections uint64
		uninformed bool
	}{{
		name:   "a node that agreed forgets the replica",
		agreed: true, retirement: pruningOfA(1, 0),
		want: "clean", hooks: "release a",
	}, {
		name:       "a node that did not agree needs a resync",
		retirement: pruningOfA(1, 0),
		want:       "needs resync", hooks: "release a",
	}, {
		name:       "a node that missed updates is also uninformed",
		retirement: pruningOfA(2, 0),
		want:       "needs resync", hooks: "release a", uninformed: true,
	}, {
		name:   "a node that agreed collects the remaining tombstones",
		agreed: true, later: []string{"a2 -l"}, retirement: pruningOfA(2, 0),
		want: "clean", hooks: "release a",
	}, {
		name:  "a node that did not agree keeps them until its resync",
		later: []string{"a2 -l"}, retirement: pruningOfA(2, 0),
		want: "a: V=2 H=2 A=2 floor=1 log=2 pruned; needs resync",
	}, {
		name:   "a late update revives the replica",
		agreed: true, later: []string{"a2 l=x"}, retirement: pruningOfA(1, 0),
		want: "a: V=2 A=2 floor=1 log=2; shows l=x; clean",
	}, {
		name:   "a late update is taken back if the pruning is sealed",
		agreed: true, later: []string{"a2 l=x"}, retirement: pruningOfA(1, message.Sealed),
		want: "a: V=2 H=2 A=2 floor=1 log=2 pruned; shows l=x; needs resync", hooks: "rewind", uninformed: true,
	}, {
		name:   "a node that agreed to an unversioned pruning forgets the replica",
		agreed: true, retirement: unversioned,
		want: "clean", hooks: "release a",
	}, {
		name:       "a node that did not agree to an unversioned pruning needs a resync",
		retirement: unversioned,
		want:       "needs resync", hooks: "release a",
	}, {
		name:   "without a version, an update after the agreement is late",
		agreed: true, later: []string{"a2 l=x"}, retirement: unversioned,
		want: "a: V=2 H=2 A=2 floor=1 log=2 pruned; shows l=x; needs resync", hooks: "rewind",
	}, {
		name:  "a relay objects while it retains an update",
		later: []string{"a2 relay/k=x"}, retirement: pruningOfA(2, 0),
		want: "a: V=2 A=2 floor=1 log=2; clean", objections: 1,
	}, {
		name:  "a relay does not object for the updates of other replicas",
		later: []string{"a2 l=x", "b1 relay/k=x"}, retirement: pruningOfA(2, 0),
		want: "a: V=2 H=2 A=2 floor=1 log=2 pruned; b: V=1 A=1 log=1; shows l=x; needs resync", uninformed: true,
	}, {
		name:  "a relay does not object for a pinned replica",
		later: []string{"a2 relay/k=x"}, retirement: pruningOfA(2, 0), pinned: 1,
		want: "a: V=2 H=2 A=2 floor=1 log=2 pruned; needs resync", uninformed: true,
	}, {
		name:  "a relay does not object to a sealed pruning",
		later: []string{"a2 relay/k=x"}, retirement: pruningOfA(2, message.Sealed),
		want: "a: V=2 H=2 A=2 floor=1 log=2 pruned; needs resync", uninformed: true,
	}} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.receive("a1 -k")
			f.st.Collect(at(1))
			if tt.agreed {
				f.st.AgreeTo(proof)
			}
			f.receive(tt.later...)

			expect(f, "changed", f.merge(tt.retirement, tt.pinned), true)
			f.want(tt.want)
			expect(f, "the hooks", strings.Join(f.hooks, ", "), tt.hooks)
			expect(f, "objections", f.st.Events.RelayObjections, tt.objections)
			expect(f, "uninformed", f.st.IsUninformed(), tt.uninformed)

			expect(f, "changed by a duplicate", f.merge(tt.retirement, tt.pinned), false)
			f.want(tt.want)
		})
	}
}

func TestAfterPruning(t *testing.T) {
	runStories(t, []story{
		{"a stale value stays visible until DropPruned", func(f *fixture) {
			f.receive("a1 k=x")
			f.merge(pruningOfA(1, 0), 0)
			f.st.ReleasePruned()
			f.want("a: V=1 H=1 A=1 log=1 pruned; shows k=x; needs resync")
			expect(f, "pending drops", f.st.HasPendingDrops(), true)

			f.st.DropPruned(&f.changes)
			f.want("needs resync")
			f.wantChanges("+a1 -a1")
			expect(f, "pending drops", f.st.HasPendingDrops(), false)
			expect(f, "the hooks", strings.Join(f.hooks, ", "), "release a")
		}},
		{"ReleasePruned forgets the replica once its value is superseded", func(f *fixture) {
			f.receive("a1 k=x")
			f.merge(pruningOfA(1, 0), 0)
			f.receive("b2 k=y")
			f.st.ReleasePruned()
			f.want("b: V=2 log=2; shows k=y; needs resync")
		}},
		{"a dropped tombstone leaves a shadow", func(f *fixture) {
			f.receive("a2 -k")
			f.merge(pruningOfA(2, 0), 0)
			f.st.DropPruned(&f.changes)
			f.receive("b1 k=x")
			f.want("b: V=1; needs resync")
		}},
		{"a node that was behind the replica's horizon rewinds", func(f *fixture) {
			f.st.RaiseHorizonTo(vectorOf("a2"), nil)
			f.st.AgreeTo(proof)
			f.merge(pruningOfA(2, 0), 0)
			f.want("needs resync")
			expect(f, "the hooks", strings.Join(f.hooks, ", "), "rewind, release a")
		}},
		{"a late value's key is exempt from A, but a late delete stays in effect", func(f *fixture) {
			f.receive("b1 k=x", "b2 l=x", "a3 k=y", "a4 -l")
			f.merge(pruningOfA(2, message.Sealed), 0)
			expect(f, "b1 is dead", f.isDead("b1", "k"), false)
			expect(f, "b2 is dead", f.isDead("b2", "l"), true)
		}},
		{"a revived replica continues from its pruned version, below which all is dead", func(f *fixture) {
			f.receive("a2 -k")
			f.st.AgreeTo(proof)
			f.merge(pruningOfA(2, 0), 0)
			f.merge(pruningOfA(2, 1), 0)
			f.want("a: V=2 A=2 floor=2; clean")
			expect(f, "a1 is dead", f.isDead("a1", "k"), true)

			f.receive("a3 l=x")
			f.want("a: V=3 A=3 floor=2 log=3; shows l=x; clean")
			expect(f, "the next pruning", f.st.NextPruning(f.replica("a")), pruningOfA(3, 2).Prunings[0])
		}},
		{"a revival leaves only the updates up to the pruned version pending", func(f *fixture) {
			f.receive("a1 k=x")
			f.merge(pruningOfA(1, 0), 0)
			f.merge(pruningOfA(1, 1), 0)
			f.receive("a2 l=y")
			f.want("a: V=2 H=1 A=1 floor=1 log=1,2; shows k=x l=y; needs resync")

			f.st.DropPruned(&f.changes)
			f.want("a: V=2 H=1 A=1 floor=1 log=2; shows l=y; needs resync")
			expect(f, "pending drops", f.st.HasPendingDrops(), false)
		}},
	})
}
