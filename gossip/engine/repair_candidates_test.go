//go:build long

package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A node that has missed a few collected deletes finds them without a list, and falls back to lists
// if anything else is wrong.
func TestResyncFindsDeletesFromHashes(t *testing.T) {
	t.Parallel()
	const keys = 600 // three ranges
	for name, tt := range map[string]struct {
		deleted     []int
		damaged     clock.Version // at the returning node
		lostVerdict bool
		wantLists   int
	}{
		"up to three in each range": {deleted: []int{0, 1, 300, 301, 302, 599}},
		"four in one range":         {deleted: []int{0, 300, 301, 302, 303, 599}, wantLists: 1},
		"beside damage":             {deleted: []int{0, 300}, damaged: 2, wantLists: 1},
		"lost verdict":              {deleted: []int{0, 1, 599}, lostVerdict: true, wantLists: 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 3, forgetting)
			w.skipChecks = true // the damage is deliberate
			a, b, away := w.nodes[0], w.nodes[1], w.nodes[2]
			w.mustWriteDrafts(a, "s", drafts(keys, func(i int) model.Draft { return draft(fmt.Sprint(i), "v") })...)
			w.converge(time.Minute)

			w.isolate(away)
			w.markFailed(away)
			for _, i := range tt.deleted {
				w.mustWrite(b, "s", fmt.Sprint(i), "")
			}
			w.until(time.Minute, "the tombstones are collected", func() bool { return w.tombstones() == 0 })
			if tt.damaged != 0 {
				away.e.Flip(clock.Dot{Replica: a.e.Self(), Version: tt.damaged})
			}

			lists := 0
			losesVerdict := tt.lostVerdict
			w.intercept = func(m *message.Message, _ *delivery) bool {
				switch {
				case m.Kind != message.Repair:
				case m.Repair.Phase == message.RepairAsk && m.From == away.e.Self():
					lists++
				case m.Repair.Phase == message.RepairVerdict && losesVerdict:
					losesVerdict = false
					return false
				}
				return true
			}
			w.cut = nil
			w.announce()
			w.converge(time.Minute)

			if lists != tt.wantLists {
				t.Errorf("the node asked for %d lists, want %d", lists, tt.wantLists)
			}
			for i := range keys {
				want := "v"
				if slices.Contains(tt.deleted, i) {
					want = ""
				}
				w.wantEverywhere(fmt.Sprint(i), want)
			}
		})
	}
}

// The hashes look the same whether the peer has deleted an update or lost it, so only its verdict
// may decide. After a loss, the peer also checks the rest of the range.
func TestLiveCandidateIsRestored(t *testing.T) {
	t.Parallel()
	c := newEnginePair(t)
	driver, peer := c.nodes[0], c.nodes[1]
	driver.fill(t, c.now, 10)
	c.converge(t)

	peer.SetScrub(0, 0) // only a repair can find the damage
	peer.Lose(clock.Dot{Replica: driver.Self(), Version: 4})
	peer.Flip(clock.Dot{Replica: driver.Self(), Version: 2})
	c.round(t, 0)

	if got := peer.Stats(); got.Damaged != 1 || got.Repaired != 2 {
		t.Errorf("the peer found %d damaged updates, and got %d back; want 1 and 2", got.Damaged, got.Repaired)
	}
	if got := len(driver.Retained(driver.Self())); got != 10 {
		t.Errorf("the driver retains %d updates, want 10", got)
	}
}

// An audit of a peer that has missed deletes would list the very ranges that its resync avoids.
func TestAuditWaitsForResync(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, forgetting)
	a, away := w.nodes[0], w.nodes[2]
	w.mustWrite(a, "s", "deleted", "v")
	w.writeTTL(a, "audited", time.Hour)
	w.converge(time.Minute)

	w.isolate(away)
	w.markFailed(away)
	w.mustWrite(a, "s", "deleted", "")
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })

	// Without batches, the returning node does not learn of the floor, and stays clean.
	dropsBatches := true
	answers := 0
	w.intercept = func(m *message.Message, _ *delivery) bool {
		if m.Kind == message.Repair && m.Repair.Phase == message.RepairDiffer && m.From == away.e.Self() {
			answers++
		}
		return !dropsBatches || len(m.Batches) == 0
	}
	w.cut = nil
	w.announce()
	w.run(15 * time.Second)
	if answers > 0 || !away.e.Clean() {
		t.Errorf("before its resync, the node answered %d audits, clean %t; want 0, and clean", answers, away.e.Clean())
	}

	dropsBatches = false
	w.converge(time.Minute)
	w.until(time.Minute, "the node is audited", func() bool { return answers > 0 })
}

// An audit of a peer that is far behind would list a range for each overwrite that it lacks. But a
// peer that stays behind must be audited too.
func TestAuditWaitsForCatchUp(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ keys, size int }{
		"many updates":  {keys: 1100, size: 1},
		"large updates": {keys: 100, size: 10_000},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 2, forgetting)
			w.skipChecks = true
			a, behind := w.nodes[0], w.nodes[1]
			w.mustWrite(a, "s", "deleted", "")
			w.writeTTL(a, "audited", time.Hour)
			w.converge(time.Minute)
			w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })

			// Without batches, the peer stays behind, and clean.
			dropsBatches := false
			var audits int
			var firstAck time.Time
			w.intercept = func(m *message.Message, _ *delivery) bool {
				if m.Kind == message.Repair && m.Repair.Phase == message.RepairDiffer && m.From == behind.e.Self() {
					audits++
				}
				if m.Kind == message.Ack && m.From == behind.e.Self() && firstAck.IsZero() {
					firstAck = w.now
				}
				return !dropsBatches || len(m.Batches) == 0
			}

			for outage := range 2 { // the second outage gets a wait of its own
				w.isolate(behind)
				w.mustWriteDrafts(a, "s", drafts(tt.keys, func(i int) model.Draft {
					return draft(keyNumbered(i), strings.Repeat("v", tt.size))
				})...)
				w.run(7 * time.Second) // an audit falls due

				dropsBatches = true
				audits = 0
				firstAck = time.Time{}
				w.cut = nil
				w.until(time.Minute, "the peer is audited", func() bool { return audits > 0 })
				if waited, want := w.now.Sub(firstAck), 3*forgetting.ReportInterval; waited < want {
					t.Fatalf("outage %d: the audit began %v after the peer's return, want at least %v", outage, waited, want)
				}

				dropsBatches = false
				w.converge(time.Minute)
				w.run(10 * time.Second)
			}
		})
	}
}
