package state

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A node writes a value that expires at the time 500. It has learned at 100 of a failure at 90.
func TestFlagIfShortened(t *testing.T) {
	for _, tt := range []struct {
		name     string
		replaced string
		flag     uint16
	}{
		{"an absent key", "a1 other=x", 0},
		{"a longer life", "a1 k=x expires=400", 0},
		{"the same life", "a1 k=x expires=500", 0},
		{"a shorter life", "a1 k=x expires=600", sureFlag},
		{"a first TTL", "a1 k=x", sureFlag},
		{"a deleted key", "a1 -k", sureFlag},
		{"the renewal of a shortened life", "a1 k=x shortened=400", sureFlag},
		{"a key of unknown age", "a1 k=x time=95", doubtfulFlag},
		{"a new key", "a1 k=x time=101", doubtfulFlag},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.setAway(90, 0)
			f.receive(tt.replaced)

			u := parseUpdate("self1 k=y time=102 expires=500")
			f.st.FlagIfShortened(f.st.LookupSpace("map"), u)
			expect(f, "the flag", u.Expires.Logical(), tt.flag)
			expect(f, "the expiry time", u.Expires.Reached(), at(500).Time())
		})
	}
}

// wantBlank checks whether the first update of a is a blank.
func (f *fixture) wantBlank(want bool) {
	f.t.Helper()
	f.check()
	en, ok := f.replica("a").Log.Get(1)
	expect(f, "a1 is a blank", ok && updates.IsBlank(en.Update), want)
}

func TestBlanks(t *testing.T) {
	const revocation = "a1 k=secret time=5 shortened=50"
	listed := []message.RepairDot{{Version: 1, Content: updates.BlankRank}}

	// The map is heavy, because of the two values of b. The sweep may drop no tombstones.
	sweep := func(f *fixture) {
		f.receive("b1 m=x expires=30", "b2 n=x expires=30")
		f.st.ContinueSweep(f.st.NewSweep(Cutoffs{Expired: at(90)}, vectorOf("a9,b9")))
	}

	runStories(t, []story{
		{"a healthy cluster makes none", func(f *fixture) {
			f.setReturned()
			f.receive(revocation)
			f.st.Collect(at(100))
			f.wantReserve("", 0)
		}},
		{"one hides an earlier write", func(f *fixture) {
			f.setAway(1, 0)
			f.receive(revocation)
			f.st.Collect(at(100))
			f.wantBlank(true)
			f.receive("b1 k=x time=4")
			f.wantReserve("1", 1)
			expect(f, "the number of values", len(f.shown()), 0)
		}},
		{"one yields to a write from before the expiry", func(f *fixture) {
			f.setAway(1, 0)
			f.receive(revocation)
			f.st.Collect(at(100))
			f.receive("b1 k=x time=6")
			f.wantReserve("", 0)
			expect(f, "the number of values", len(f.shown()), 1)
		}},
		{"one from a sweep waits like any tombstone", func(f *fixture) {
			f.setReturned()
			f.receive(revocation)
			sweep(f)
			f.wantBlank(true)
			f.wantReserve("1", 0)
			f.st.Collect(at(100))
			f.wantReserve("", 0)
		}},
		{"with signing, the value waits instead", func(f *fixture) {
			f.st.cfg.Signs = true
			f.setAway(1, 0)
			f.receive(revocation)
			sweep(f)
			f.wantBlank(false)
			f.wantReserve("1", 0)
			f.st.Collect(at(100))
			f.wantReserve("", 0)
			expect(f, "forgotten", f.st.counts.Forgotten, 1)
		}},
		{"a relay adopts a peer's", func(f *fixture) {
			f.receive(revocation)
			f.st.Detach("map")
			f.st.AdoptBlanks(f.replica("a"), listed)
			f.wantBlank(true)
		}},
		{"a node that still shows the value does not", func(f *fixture) {
			f.receive("a1 k=secret shortened=500")
			f.st.AdoptBlanks(f.replica("a"), listed)
			f.wantBlank(false)
		}},
	})
}

// A node that could not tell a key's age has shortened the key's life. The reserve has no room for
// new keys.
func TestDoubtfulBlanks(t *testing.T) {
	for replaced, isKept := range map[string]bool{
		"b1 k=x time=80":  true,
		"b1 k=x time=95":  true,
		"b1 k=x time=101": false,
	} {
		t.Run(replaced, func(t *testing.T) {
			f := newFixture(t)
			f.st.cfg.DeadMargin = 1
			f.setAway(90, 0)
			f.receive(replaced, "a1 k=y time=102 doubtful=110")
			f.setClock(120)
			f.st.Collect(at(120))
			f.wantBlank(isKept)
		})
	}
}
