//go:build long

package engine_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Once writes stop, tombstones are collected within three report intervals plus the time to
// converge. After that, no more reports are written (R6–R8).
func TestTombstonesAreCollected(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 5, collecting)
	w.fill(20, "value")
	w.converge(time.Minute)
	w.fill(20, "")
	took := w.converge(time.Minute)
	if w.tombstones() != 5*20 {
		t.Fatalf("%d tombstones, want 100", w.tombstones())
	}
	limit := 3*collecting.ReportInterval + 2*16*time.Second
	gone := w.until(limit, "no tombstone is left", func() bool { return w.tombstones() == 0 })
	t.Logf("converged after %v, collected %v later", took, gone)
	w.run(5 * time.Second) // the last reports
	before := w.reports()
	w.run(time.Minute)
	if got := w.reports(); got != before {
		t.Errorf("got %d reports without any tombstone, want 0", got-before)
	}
}

// A node that was partitioned while its peers deleted and collected keys resyncs when it returns.
// The deleted keys stay deleted, and its own writes survive (R9, I7).
func TestReturnAfterCollection(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 5, forgetting)
	w.fill(20, "value")
	w.converge(time.Minute)
	away := w.nodes[4]
	w.isolate(away)
	w.markFailed(away)
	w.mustWrite(away, "s", "unpublished", "value")
	for i := range 20 {
		w.mustWrite(w.nodes[i%4], "s", fmt.Sprint("k", i), "")
	}
	w.run(10 * time.Second)
	if w.tombstones() == 0 {
		t.Fatal("tombstones were collected right after a node failed (R10)")
	}
	w.until(2*time.Minute, "the others have collected", func() bool { return w.tombstones() == 0 })
	if len(away.models["s"].byKey) != 21 {
		t.Fatalf("the partitioned node has %d keys, want 21", len(away.models["s"].byKey))
	}
	w.cut = nil
	w.announce()
	w.converge(time.Minute)
	for _, n := range w.nodes {
		if m := n.models["s"].byKey; len(m) != 1 || m["unpublished"] == nil {
			t.Errorf("%s has %v, want only the key unpublished", n.name, m)
		}
		if got := n.e.Stats().Mismatches; got != 0 {
			t.Errorf("%s counts %d mismatches, want 0", n.name, got)
		}
	}
	if away.e.Stats().Resets == 0 {
		t.Error("the partitioned node did not resync")
	}
}

// A minority never collects, however long the other nodes are gone, and Stable gives the reason
// (R7).
func TestMinorityCollectsNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 5, collecting)
	w.fill(10, "value")
	w.converge(time.Minute)
	for _, n := range w.nodes[2:] {
		w.crash(n)
	}
	w.announce()
	w.mustWrite(w.nodes[0], "s", "k1", "")
	w.run(2 * time.Minute)
	if w.tombstones() != 2 {
		t.Errorf("%d tombstones are left, want 2", w.tombstones())
	}
	if at, why := w.nodes[0].e.Stable(); at != 0 || !slices.Contains(why, "2 of 5 known nodes are members: no majority") {
		t.Errorf("Stable = %v, %q; want 0 for lack of a majority", at, why)
	}
}

// A joining node can write once a member has admitted it, or after JoinTimeout if it finds none
// (R11).
func TestJoiningNodeWaits(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, collecting)
	w.cfg.Joining = true
	late, alone := w.add("late"), w.add("zalone")
	w.isolate(alone)
	for _, n := range []*node{late, alone} {
		if err := w.write(n, "s", "k", "v"); !errors.Is(err, engine.ErrJoining) {
			t.Errorf("%s: Write before admission = %v, want ErrJoining", n.name, err)
		}
	}
	w.announce()
	w.until(2*time.Second, "the joining node can write", func() bool { return w.write(late, "s", "k", "v") == nil })
	if err := w.write(alone, "s", "k", "v"); !errors.Is(err, engine.ErrJoining) {
		t.Errorf("Write of an isolated node before JoinTimeout = %v, want ErrJoining", err)
	}
	w.run(5 * time.Second)
	w.mustWrite(alone, "s", "k", "v")
}

// A member that writes no reports, as with Unsafe.Classic, prevents collection on all others.
func TestNonCollectingMemberBlocksCollection(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, collecting)
	w.cfg.Unsafe.Classic = true
	w.add("without")
	w.announce()
	w.mustWrite(w.nodes[0], "s", "k", "")
	w.run(time.Minute)
	if w.tombstones() != 3 {
		t.Errorf("%d tombstones are left, want 3", w.tombstones())
	}
	if _, why := w.nodes[0].e.Stable(); !slices.Contains(why, "without has not reported") {
		t.Errorf("Stable gives the reasons %q, want the missing report", why)
	}
}

// Stable tombstones are collected quickly, in small chunks so that readers are not blocked. Extra
// Ticks between rounds do this work.
func TestTombstonesAreCollectedInChunks(t *testing.T) {
	t.Parallel()
	const keys, limit = 600, 256
	w := newWorld(t, 1, 3, collecting)
	w.skipChecks = true // too many updates to check everything after every event
	w.fill(keys, "value")
	w.converge(time.Minute)
	w.fill(keys, "")
	w.converge(time.Minute)
	var took time.Duration
	for n := w.nodes[0]; n.e.Stats().Collected < keys; {
		before := n.e.Stats()
		took += w.until(time.Minute, "more is collected", func() bool { return n.e.Stats().Collected > before.Collected })
		if got := n.e.Stats().Collected - before.Collected; got > limit {
			t.Fatalf("one Tick collected %d tombstones, want at most %d", got, limit)
		}
		if before.Collected == 0 {
			took = 0 // don't count the wait for reports
		}
	}
	if limit := time.Millisecond; took > limit {
		t.Errorf("collecting %d tombstones took %v, want at most %v", keys, took, limit)
	}
}

// The queue entries of overwritten tombstones are removed over several Ticks, which follow each
// other closely.
func TestOverwrittenTombstonesAreSkippedInChunks(t *testing.T) {
	t.Parallel()
	const keys = 5000
	w := newWorld(t, 1, 1, collecting)
	n := w.nodes[0]
	for _, value := range []string{"", "value"} {
		if _, err := n.e.Write(w.now, "s", drafts(keys, func(i int) model.Draft { return draft(fmt.Sprint(i), value) })); err != nil {
			t.Fatal(err)
		}
	}
	start := n.e.Next()
	for n.e.Queued() > 0 {
		before, now := n.e.Queued(), n.e.Next()
		if n.e.Tick(now); before-n.e.Queued() > keys/2 || now.Sub(start) > time.Millisecond {
			t.Fatalf("the Tick after %v shortened the queue from %d to %d, want small steps within 1ms", now.Sub(start), before, n.e.Queued())
		}
	}
}

// A dirty node without a majority names the missing voters, even if it has no tombstones.
func TestDirtyMinorityNamesMissingVoters(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, collecting)
	w.fill(10, "value")
	w.converge(time.Minute)
	n, lost := w.nodes[0], w.nodes[1].e.Self().Node
	w.crash(w.nodes[1])
	w.announce()
	n.e.RequireResync()
	w.run(10 * time.Second)
	if got := n.e.Awaited(); !slices.Contains(got, lost) {
		t.Errorf("Awaited = %q, want it to include %q", got, lost)
	}
}
