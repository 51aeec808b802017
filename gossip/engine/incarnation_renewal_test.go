//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A node may have to wait before it starts a new incarnation. It must then start one even if no
// further message arrives, because it can confirm nothing until then.
func TestRenewalNeedsNoMessage(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*node) *message.Message{
		"conflict": func(n *node) *message.Message { return syn(2, entry(n.e.Self(), 9)) },
		"retirement": func(n *node) *message.Message {
			m := syn(2)
			m.Retired = []message.Retirement{{Node: n.name, Gone: n.e.Self().Epoch}}
			return m
		},
	} {
		w := newWorld(t, 1, 1, engine.Config{})
		w.skipChecks = true
		n := w.nodes[0]

		// The first conflict uses up the one new incarnation that a Timeout allows.
		inject(t, w, n, syn(1, entry(n.e.Self(), 9)))
		w.mustWrite(n, "s", "k", "v")
		ended := n.e.Self()
		inject(t, w, n, end(n))
		q := w.requestAcks(n, 1)
		if n.e.Self() != ended || n.e.IsConfirmed(w.now, q) {
			t.Fatalf("%s: the node does not wait for its next incarnation", name)
		}

		w.advance(time.Minute)
		if !n.e.IsConfirmed(w.now, q) {
			t.Errorf("%s: one copy is not confirmed after a minute without messages", name)
		}
		if got := n.valueOf("k"); got != "v" {
			t.Errorf("%s: k = %q, want v", name, got)
		}
		if err := w.write(n, "s", "k", "next"); err != nil {
			t.Errorf("%s: the next write failed: %v", name, err)
		}
	}
}

// A new incarnation takes over the deletes of the last one, even if their tombstones have been
// collected. A member that missed such a delete must confirm nothing while it shows the value.
func TestConfirmReissuedCollectedDelete(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name        string
		skew        time.Duration // of the writer's clock while it is cut off
		hasConflict bool
	}{
		{name: "clock correction", skew: 24 * time.Hour},
		{name: "conflict", hasConflict: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cfg := forgetting
			cfg.ExcludeAfter = cfg.RemoveAfter
			w := newWorld(t, 1, 3, cfg)
			w.skipChecks = true
			writer := w.nodes[0]
			w.mustWrite(writer, "s", "k", "old")
			w.advance(5 * time.Second)

			// The writer deletes the key, and collects the tombstone by itself.
			w.isolate(writer)
			w.markFailed(writer)
			w.advance(time.Minute)
			writer.skew = tt.skew
			w.advance(time.Minute)
			w.mustWrite(writer, "s", "k", "new")
			w.mustWriteDrafts(writer, "s", draft("k", ""))
			w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })

			ended := writer.e.Self()
			if tt.hasConflict {
				m := syn(1, entry(ended, 9))
				m.From = w.nodes[1].e.Self()
				inject(t, w, writer, m)
			}
			w.cut = nil
			w.announce()
			w.until(time.Minute, "the next incarnation", func() bool { return writer.e.Self() != ended })

			q := w.requestAcks(writer, engine.All)
			w.until(time.Minute, "the confirmation", func() bool { return writer.e.IsConfirmed(w.clock(writer), q) })
			for _, n := range w.nodes {
				if got := n.valueOf("k"); got != "" {
					t.Errorf("the delete is confirmed, but %s has k = %q", n.name, got)
				}
			}
		})
	}
}

// Peers forget the exchanges of an incarnation that has ended, so the next one must not wait for
// their answers. Such a wait would exceed the limit, which is in virtual time.
func TestRenewalAbandonsRequests(t *testing.T) {
	t.Parallel()
	const limit = 500 * time.Millisecond

	// The ACK that reveals the retirement also shows that the node is far behind.
	t.Run("return after retirement", func(t *testing.T) {
		w, seeded, joiners := newCatchUpWorld(t, 1, 1)
		server, n := seeded[0], joiners[0]
		server.e.SetPeer(w.now, n.name, engine.PeerFailed)
		server.e.Hear([]clock.Replica{n.e.Self()})
		if err := server.e.Retire(w.now, n.name); err != nil {
			t.Fatal(err)
		}

		w.announce()
		w.send(n, n.e.StartExchange(w.now, server.name))
		w.drain()
		wantRenewed(t, n)
		w.until(limit, "the node has caught up", func() bool { return w.caughtUp(n) })
	})

	t.Run("catch-up", func(t *testing.T) {
		w, seeded, joiners := newCatchUpWorld(t, 1, 1)
		server, n := seeded[0], joiners[0]
		w.announce()
		w.send(n, n.e.StartExchange(w.now, server.name))
		w.until(limit, "the catch-up has begun", n.e.IsCatchingUp)

		w.revealLaterEpoch(t, n, server)
		w.until(limit, "the node has caught up", func() bool { return w.caughtUp(n) })
	})

	t.Run("comparison", func(t *testing.T) {
		w, seeded, _ := newCatchUpWorld(t, 3, 0)
		n := seeded[1]
		n.e.RequireResync()
		w.send(n, n.e.StartExchange(w.now, seeded[0].name))
		w.until(limit, "the comparison has begun", func() bool { return n.e.Stats().Repairs > 0 })

		w.revealLaterEpoch(t, n, seeded[0])
		w.until(limit, "the node is clean", n.e.Clean)
	})
}

// revealLaterEpoch makes n start a new incarnation, with a message from peer that needs no answer.
func (w *world) revealLaterEpoch(t *testing.T, n, peer *node) {
	t.Helper()
	later := n.e.Self()
	later.Epoch++
	m := fin(0)
	m.From = peer.e.Self()
	m.Digest.Entries = []message.DigestEntry{entry(later, 0)}
	w.send(n, inject(t, w, n, m))
	wantRenewed(t, n)
}

func wantRenewed(t *testing.T, n *node) {
	t.Helper()
	if got := n.e.Stats().Epochs; got != 1 {
		t.Fatalf("%s has started %d new incarnations, want 1", n.name, got)
	}
}
