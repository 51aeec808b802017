package state

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
)

func TestAccountedAdvances(t *testing.T) {
	runStories(t, []story{
		{"only at the horizon, so that a hole does not count as a delete", func(f *fixture) {
			f.st.NoteCollection()
			f.st.RaiseHorizonTo(vectorOf("a3"), nil)
			f.receive("a1 k=1", "a2 k=2")
			f.want("a: V=2 H=3 log=2; shows k=2; dirty")
			expect(f, "a1 is dead", f.isDead("a1", "k"), false)

			f.receive("a3 k=3")
			f.want("a: V=3 H=3 A=3 log=3; shows k=3; clean")
			expect(f, "a1 is dead", f.isDead("a1", "k"), true)
		}},
		{"for no replica while one is behind a horizon that the sender inherited", func(f *fixture) {
			f.st.RaiseHorizonTo(vectorOf("a2"), []clock.Entry{{Replica: idOf("b"), Version: 1}})
			f.receive("a2 k=x")
			f.want("a: V=2 H=2 log=2; b: V=0 H=1; shows k=x; dirty")

			f.receive("b1 l=y")
			f.want("a: V=2 H=2 A=2 log=2; b: V=1 H=1 A=1 log=1; shows k=x l=y; clean")
		}},
		{"only when no resync is needed", func(f *fixture) {
			f.receive("a1 k=1")
			f.st.RequireResync()
			f.receive("a2 k=2")
			f.want("a: V=2 A=1 log=2; shows k=2; needs resync")

			f.st.ClearResyncNeed()
			f.st.AdvanceAccounted()
			f.want("a: V=2 A=2 log=2; shows k=2; clean")
		}},
		{"to a clean peer's vector, but never backward or beyond V", func(f *fixture) {
			f.receive("a2 k=x")
			f.st.RequireResync()
			f.receive("b3 k=y", "c4 k=z")

			f.st.AdoptAccount(&Account{vector: vectorOf("a1,b2,c9,d1")})
			f.want("a: V=2 A=2; b: V=3 A=2; c: V=4 A=4 log=4; shows k=z; needs resync")
		}},
	})
}

func (f *fixture) entry(dot string) updates.Entry {
	f.t.Helper()
	d := parseDot(dot)
	en, ok := f.st.Lookup(d.Replica).Log.Get(d.Version)
	if !ok {
		f.t.Fatalf("%s is not retained", dot)
	}
	return en
}

func TestIsProvenDead(t *testing.T) {
	history := []string{"a1 k=1", "a2 k=2", "a3 l=3"}
	runStories(t, []story{
		{"is false until some node may have collected", func(f *fixture) {
			f.receive(history...)
			expect(f, "a1 is dead", f.isDead("a1", "k"), false)
		}},
		{"is true for an absent update up to A", func(f *fixture) {
			f.receive(history...)
			f.st.NoteCollection()
			expect(f, "a1 is dead", f.isDead("a1", "k"), true)
			expect(f, "a2 is dead", f.isDead("a2", "k"), false)
			expect(f, "a4 is dead", f.isDead("a4", "k"), false)
		}},
		{"is false for a pruned replica", func(f *fixture) {
			f.receive(history...)
			f.merge(pruningOfA(3, 0), 0)
			expect(f, "a1 is dead", f.isDead("a1", "k"), false)
		}},
		{"exempts the dot of a damaged update until the resync ends", func(f *fixture) {
			f.receive(history...)
			f.st.NoteCollection()
			damaged := f.entry("a2")
			f.st.DiscardDamaged([]updates.Entry{damaged, damaged}, &f.changes)
			f.want("a: V=3 A=3 log=3; shows l=3; needs resync")
			expect(f, "damaged updates", f.st.Counters().Damaged, 1)
			expect(f, "MayLackUpdates", f.st.MayLackUpdates(), true)
			expect(f, "a1 is dead", f.isDead("a1", "k"), true)
			expect(f, "a2 is dead", f.isDead("a2", "k"), false)

			f.st.ClearResyncNeed()
			expect(f, "a2 is dead after the resync", f.isDead("a2", "k"), true)
		}},
		{"exempts the key of a retracted update, whose older value is live again", func(f *fixture) {
			f.receive(history...)
			f.st.NoteCollection()
			f.receive("b4 l=4", "a4 k=4")
			f.st.Retract(f.replica("b"), 0, &f.changes)
			f.want("a: V=4 A=4 log=4; b: V=0; shows k=4; needs resync")
			expect(f, "a2 is dead", f.isDead("a2", "k"), true)
			expect(f, "a3 is dead", f.isDead("a3", "l"), false)
		}},
	})
}

// A node that needs a resync, and whose A is 0, has one update. A peer declares an update dead.
func TestDropDead(t *testing.T) {
	const kept, dropped = "a: V=1 log=1; needs resync", "a: V=1; needs resync"
	for _, tt := range []struct {
		name      string
		update    string
		dead      string
		accounted bool
		want      string
		isDead    bool // IsProvenDead is true for a1, although A does not cover it yet
	}{
		{"a clean peer's verdict drops a value", "a1 k=x", "a1", true, dropped, false},
		{"a dirty peer's verdict is also recorded", "a1 k=x", "a1", false, dropped, true},
		{"a clean peer's verdict drops a tombstone", "a1 -k", "a1", true, dropped, false},
		{"a dirty peer's verdict spares a tombstone", "a1 -k", "a1", false, kept, false},
		{"a clean peer's verdict drops an expired value", "a1 k=x expires=50", "a1", true, dropped, false},
		{"a dirty peer's verdict spares an expired value", "a1 k=x expires=50", "a1", false, kept, false},
		{"unknown updates are ignored", "a1 -k", "a2,b1", true, kept, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.st.RequireResync()
			f.receive(tt.update)

			f.st.DropDead(parseDots(tt.dead), tt.accounted, &f.changes)
			f.want(tt.want)
			expect(f, "a1 is dead", f.isDead("a1", "k"), tt.isDead)
			expect(f, "MayLackUpdates", f.st.MayLackUpdates(), tt.want == dropped)

			f.st.ClearResyncNeed()
			f.st.AdvanceAccounted()
			expect(f, "MayLackUpdates once clean", f.st.MayLackUpdates(), false)
		})
	}
}

// A node with a fast clock has expired a session that was revoked in its absence. If it kept the
// session despite a dirty peer's verdict, it would show it after a restart with the right time. The
// value that expired on time stays, and keeps hiding older ones.
func TestDropDeadRemovesValueThatExpiredEarly(t *testing.T) {
	f := newFixture(t)
	f.receive("a1 expired=x expires=101", "a2 revoked=x expires=3600")
	f.setClock(86400)
	expect(f, "expired values", f.st.CountDead(), 2)

	f.st.time.HearTime("peer", at(160))
	f.st.DropDead(parseDots("a1,a2"), false, &f.changes)
	f.want("a: V=2 A=2 log=1; clean")
}
