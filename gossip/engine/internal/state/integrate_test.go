package state

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestSuperseding(t *testing.T) {
	for _, tt := range []struct {
		name    string
		updates []string
		want    string
		changes string
	}{{
		"a writer overwrites its own value",
		[]string{"a1 k=x", "a2 other=x", "a3 k=y"},
		"a: V=3 A=3 log=2,3; shows k=y other=x; clean",
		"+a1 +a2 a1>a3",
	}, {
		"a later write of another writer wins",
		[]string{"a1 k=x", "b1 k=y time=2"},
		"a: V=1 A=1; b: V=1 A=1 log=1; shows k=y; clean",
		"+a1 a1>b1",
	}, {
		"an earlier write is redundant on arrival",
		[]string{"b1 k=y time=2", "a1 k=x"},
		"a: V=1 A=1; b: V=1 A=1 log=1; shows k=y; clean",
		"+b1",
	}, {
		"a tombstone is retained, and hides an earlier write",
		[]string{"a1 k=x", "a2 -k", "b1 k=y"},
		"a: V=2 A=2 log=2; b: V=1 A=1; clean",
		"+a1 a1>a2",
	}, {
		"a later write replaces a tombstone, and raises no floor",
		[]string{"a1 -k", "a2 k=x"},
		"a: V=2 A=2 log=2; shows k=x; clean",
		"+a1 a1>a2",
	}, {
		"a value that arrives expired supersedes without being shown",
		[]string{"a1 k=x", "a2 k=y expires=50"},
		"a: V=2 A=2 log=2; clean",
		"+a1 -a1",
	}, {
		"concurrent writes to a register are siblings",
		[]string{"a1 reg/k=x", "b1 reg/k=y time=2"},
		"a: V=1 A=1 log=1; b: V=1 A=1 log=1; shows reg/k=x,y; clean",
		"+a1 +b1",
	}, {
		"a write supersedes all siblings in its context",
		[]string{"a1 reg/k=x", "b1 reg/k=y time=2", "a2 reg/k=z time=3 context=a1,b1"},
		"a: V=2 A=2 log=2; b: V=1 A=1; shows reg/k=z; clean",
		"+a1 +b1 a1>a2",
	}, {
		"a delete spares a concurrent sibling",
		[]string{"a1 reg/k=x", "b1 reg/k=y", "a2 -reg/k context=a1"},
		"a: V=2 A=2 log=2; b: V=1 A=1 log=1; shows reg/k=y; clean",
		"+a1 +b1 a1>a2",
	}, {
		"a full context raises no floor, and rejects a late value",
		[]string{"b1 reg/k=y context=a1", "b2 reg/k=z context=a1,b1", "a1 reg/k=x"},
		"a: V=1 A=1; b: V=2 A=2 log=2; shows reg/k=z; clean",
		"+b1 b1>b2",
	}, {
		"a shorter context raises the floor",
		[]string{"a1 reg/k=x", "b1 reg/k=y context=a1", "b2 reg/k=z context=b1"},
		"a: V=1 A=1; b: V=2 A=2 floor=1 log=2; shows reg/k=z; clean",
		"+a1 a1>b1 b1>b2",
	}, {
		"a shorter context needs no resync if it still names the missing value",
		[]string{"c1 reg/k=x", "b1 reg/k=y context=a1,c1", "b2 reg/k=z context=a1,b1"},
		"b: V=2 A=2 floor=1 log=2; c: V=1 A=1; shows reg/k=z; clean",
		"+c1 c1>b1 b1>b2",
	}, {
		"an equal context is not shorter",
		[]string{"a1 k=x context=b1", "a2 k=y context=b1"},
		"a: V=2 A=2 log=2; shows k=y; clean",
		"+a1 a1>a2",
	}, {
		"a shorter context that omits a missing value leaves a shadow",
		[]string{"b1 reg/k=y context=a1", "b2 reg/k=z context=b1", "a1 reg/k=x"},
		"a: V=1; b: V=2 A=1 floor=1 log=2; shows reg/k=z; needs resync",
		"+b1 b1>b2",
	}, {
		"a redundant update still removes the values in its context",
		[]string{"a1 reg/k=x", "c1 reg/k=z context=b1", "b1 reg/k=y context=a1"},
		"a: V=1 A=1; b: V=1 A=1 floor=1; c: V=1 A=1 log=1; shows reg/k=z; clean",
		"+a1 +c1 -a1",
	}, {
		"a relayed space supersedes nothing",
		[]string{"a1 relay/k=x", "a2 relay/k=y", "a3 -relay/k"},
		"a: V=3 A=3 log=1,2,3; clean",
		"",
	}} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.receive(tt.updates...)
			f.want(tt.want)
			f.wantChanges(tt.changes)
		})
	}
}

// fillHole offers an update that V already covers, as a resync does.
func (f *fixture) fillHole(text string) {
	f.t.Helper()
	f.t.Logf("fill the hole with %s", text)
	u := parseUpdate(text)
	content := f.st.hasher.Hash(u).Content
	f.st.FillHole(f.st.Lookup(u.Replica), f.st.Space(u.Space), u, content, &f.changes)
}

func TestShadows(t *testing.T) {
	runStories(t, []story{
		{"a redundant update from a relay rejects the values in its context", func(f *fixture) {
			f.receive("c1 reg/k=z context=b1")
			f.apply(batch{"b", 0, 1, []string{"b1 reg/k=y context=a1"}}, Origin{Relays: true})
			f.receive("a1 reg/k=x")
			f.want("a: V=1; b: V=1 floor=1; c: V=1 A=1 log=1; shows reg/k=z; needs resync")
		}},
		{"so does any redundant update while a resync is needed", func(f *fixture) {
			f.st.RequireResync()
			f.receive("c1 reg/k=z context=b1", "b1 reg/k=y context=a1", "a1 reg/k=x")
			f.want("a: V=1; b: V=1; c: V=1 log=1; shows reg/k=z; needs resync")
		}},
		{"a superseded tombstone rejects only the values that it deleted", func(f *fixture) {
			f.st.RequireResync()
			f.apply(batch{"a", 0, 2, nil}, Origin{})
			f.receive("b1 -reg/k context=a1", "b2 reg/k=z context=b1")

			f.fillHole("a1 reg/k=x")
			f.want("a: V=2; b: V=2 floor=1 log=2; shows reg/k=z; needs resync")

			f.fillHole("a2 reg/k=y")
			f.want("a: V=2 log=2; b: V=2 floor=1 log=2; shows reg/k=y,z; needs resync")
		}},
	})
}

func TestAttachingLater(t *testing.T) {
	runStories(t, []story{
		{"drops superseded and redundant updates, and queues tombstones", func(f *fixture) {
			f.receive("a1 relay/k=x", "a2 relay/k=y", "a3 -relay/gone", "b1 relay/k=z")
			expect(f, "relayed updates", f.st.CountRelayed(), 4)

			f.attach("relay", new(model.Map[string]))
			f.want("a: V=3 A=3 log=2,3; b: V=1 A=1; shows relay/k=y; clean")

			f.st.Collect(at(3))
			f.want("a: V=3 A=3 floor=3 log=2; b: V=1 A=1; shows relay/k=y; clean")
		}},
		{"follows shorter contexts, whose floor counts as a collection", func(f *fixture) {
			f.receive("a1 relay/k=z time=3 context=b1", "b1 relay/k=y time=2 context=c1", "c1 relay/k=x")
			f.attach("relay", new(model.Register[string]))
			f.want("a: V=1 A=1 log=1; b: V=1 A=1 floor=1; c: V=1 A=1; shows relay/k=z; needs resync")
		}},
		{"needs a resync if a tombstone may have been collected", func(f *fixture) {
			f.receive("a1 relay/k=x")
			f.st.NoteCollection()
			f.attach("relay", new(model.Map[string]))
			f.want("a: V=1 A=1 log=1; shows relay/k=x; needs resync")
		}},
	})
}

// Each row leaves a hole at a1.
func TestCauseOfHole(t *testing.T) {
	for _, tt := range []struct {
		name      string
		updates   []string
		successor string        // of a1, or empty if it is unknown
		elsewhere clock.Version // E of a
	}{
		{"its writer overwrote it", []string{"a1 k=x", "a2 k=y"}, "a2", 0},
		{"another writer overwrote it", []string{"a1 k=x", "b2 k=y"}, "b2", 1},
		{"its successor was overwritten too", []string{"a1 k=x", "a2 k=y", "b3 k=z"}, "b3", 2},
		{"it was redundant on arrival", []string{"b2 k=y", "a1 k=x"}, "", 1},
		{"it was unauthorized", []string{"a1 secret=x"}, "", 1},
		{"a shorter context replaced it", []string{"a1 reg/k=x context=b1", "a2 reg/k=y context=a1"}, "", 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.st.cfg.Rights = refuseKey("secret")
			f.receive(tt.updates...)

			successor := ""
			if d, ok := f.st.SuccessorOf(parseDot("a1")); ok {
				successor = formatDot(d)
			}
			expect(f, "the successor of a1", successor, tt.successor)
			expect(f, "E of a", f.replica("a").supersededElsewhere, tt.elsewhere)
		})
	}
}
