//go:build long

package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A peer may answer one SYN twice, and split the same vector at different points. The parts of the
// two answers must not be combined, because the result may omit a replica. An open hole would then
// leave that replica out of the horizon, and the node would be clean with neither the update in the
// hole nor the one that superseded it.
func TestPartsOfTwoAnswersAreNotCombined(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	exchange := n.e.StartExchange(w.now, "peer").Send[0].Message.Exchange

	// Version 1 of b has superseded version 1 of a.
	a, b, c := clock.Replica{Node: "a", Epoch: 1}, clock.Replica{Node: "b", Epoch: 1}, clock.Replica{Node: "c", Epoch: 1}
	entries := []message.DigestEntry{entry(a, 2), entry(b, 1), entry(c, 1)}
	answer := func(sent time.Time, split int) (parts []*message.Message) {
		for i, some := range [][]message.DigestEntry{entries[:split], entries[split:], nil} {
			m := newMessage(message.Ack, exchange)
			m.HLC = clock.TimestampOf(sent)
			m.Digest = message.Digest{Full: true, Base: 1, Entries: some, Part: uint16(i), Parts: 3}
			parts = append(parts, m)
		}
		parts[2].Batches = []message.Batch{batch(a, updateOf(a, 2, "j")), batch(c, updateOf(c, 1, "k"))}
		return parts
	}
	first, second := answer(w.now, 1), answer(w.now.Add(time.Millisecond), 2)
	for _, m := range []*message.Message{first[0], second[1], second[2], second[0]} {
		inject(t, w, n, m)
	}
	if got := n.e.Vector().Version(a); got != 2 {
		t.Fatalf("got version %d of %v, want 2 from the second answer", got, a)
	}
	if n.e.Clean() {
		t.Errorf("the node is clean at %v, want it dirty until it has the update of %v", n.e.Vector(), b)
	}
}

// A dirty node with many exceptions sends its digest in parts, and peers reject a sketch in such a
// message. The node must send its full vector instead, or its exchanges would fail for as long as
// it is dirty.
func TestManyExceptionsReplaceSketchWithVector(t *testing.T) {
	t.Parallel()
	for name, dirtyStarts := range map[string]bool{"SYN": true, "ACK": false} {
		t.Run(name, func(t *testing.T) {
			cfg := smallMessages
			cfg.Sketches = engine.Sketches{From: 1, Cells: 8}
			w := newWorld(t, 1, 2, cfg)
			dirty, other := w.nodes[0], w.nodes[1]
			w.fill(2, "value")
			w.converge(10 * time.Second)
			w.queue = nil

			// A node sends an open hole, and dies with the updates of many other replicas.
			all := replicas(40)
			var digest []message.DigestEntry
			for _, r := range all {
				digest = append(digest, entry(r, 2))
			}
			u := updateOf(all[0], 2, "j")
			w.recordUpdate(u)
			inject(t, w, dirty, syn(1, digest...))
			inject(t, w, dirty, fin(1, batch(all[0], u)))
			w.mustWrite(dirty, "s", "k", "value")

			var sent []*message.Message
			w.intercept = func(m *message.Message, _ *delivery) bool {
				sent = append(sent, m)
				return true
			}
			if dirtyStarts {
				w.send(dirty, dirty.e.StartExchange(w.now, other.name))
			} else {
				w.send(other, other.e.StartExchange(w.now, dirty.name))
			}
			w.drain()
			if !slices.ContainsFunc(sent, func(m *message.Message) bool { return m.Digest.Parts > 1 }) {
				t.Fatal("no digest was sent in parts")
			}
			if got := other.valueOf("k"); got != "value" {
				t.Errorf("after one exchange, the peer has %q, want the dirty node's write", got)
			}
		})
	}
}
