//go:build long

package engine_test

import (
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// sendsUpdateOf reports whether some message of an output carries an update of r.
func sendsUpdateOf(out engine.Output, r clock.Replica) bool {
	return slices.ContainsFunc(out.Send, func(env engine.Envelope) bool {
		return slices.ContainsFunc(env.Message.Batches, func(b message.Batch) bool { return b.Replica == r && len(b.Updates) > 0 })
	})
}

// injectHoleAndExceptions gives n version 2 of writer behind an open hole, from a node that then
// dies with the updates of other replicas. Each of those becomes an exception of n.
func injectHoleAndExceptions(t *testing.T, w *world, n *node, exceptions int) {
	t.Helper()
	var digest []message.DigestEntry
	for _, r := range replicas(exceptions) {
		digest = append(digest, entry(r, 1))
	}
	for _, m := range []*message.Message{syn(1, append(digest, entry(writer, 2))...), fin(1, batch(writer, update(2, "j")))} {
		m.From.Node = "dead"
		inject(t, w, n, m)
	}
	if n.e.Clean() {
		t.Fatal("the node is clean after an open hole, want dirty")
	}
}

// Only a write that is larger than MaxUpdate may make a message exceed MaxStream. Batches without
// updates are not part of that write, so a short update must not be added to a message that they
// have filled. The transport would refuse the message.
func TestEmptyBatchesCountTowardMessageLimit(t *testing.T) {
	t.Parallel()
	for name, resync := range map[string]bool{"exchange": false, "resync": true} {
		t.Run(name, func(t *testing.T) {
			cfg := tinyMessages
			cfg.Order = engine.Span
			for count := 1; count <= 40; count++ { // some count fills the message almost exactly
				w := newWorld(t, 1, 1, cfg)
				n := w.nodes[0]
				// The other replicas have more versions and sort earlier, so they are packed first.
				// The only update of writer supersedes all of their updates.
				var batches []message.Batch
				for _, r := range replicas(count) {
					batches = append(batches, batch(r, updateOf(r, 1, "k"), updateOf(r, 2, "k")))
				}
				u := update(1, "k")
				u.Time, u.Value = u.Time+2, make([]byte, 100)
				inject(t, w, n, newMessage(message.Push, 1, append(batches, batch(writer, u))...))

				m := syn(2)
				m.Cleaning = resync
				for _, env := range inject(t, w, n, m).Send {
					if got := len(w.codec.Encode(env.Message)); got > cfg.MaxStream {
						t.Fatalf("with %d empty batches to send, a message has %d bytes, want at most %d", count, got, cfg.MaxStream)
					}
				}
			}
		})
	}
}

// An open hole can be sent only with the sender's exceptions. If reports leave no room for those,
// the reports must wait. Otherwise a dirty node with many reports could not pass on any update
// that follows a hole.
func TestReportsMakeRoomForExceptions(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, smallMessages)
	n := w.nodes[0]
	reports := newMessage(message.Push, 1)
	for _, r := range replicas(30) {
		n.e.SetPeer(w.now, r.Node, engine.PeerAlive)
		reports.Reports = append(reports.Reports, n.e.Report(w.now, r))
	}
	inject(t, w, n, reports)
	if got := len(ackFor(t, w, n, 2).Reports); got == 0 || got >= len(reports.Reports) {
		t.Fatalf("an ACK carries %d of %d reports, want some but not all", got, len(reports.Reports))
	}
	injectHoleAndExceptions(t, w, n, 5)
	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	ack := newMessage(message.Ack, n.e.StartExchange(w.now, "peer").Send[0].Message.Exchange)
	ack.Digest.Full = true
	if out := inject(t, w, n, ack); !sendsUpdateOf(out, writer) {
		t.Errorf("the FIN lacks the update of %v that follows a hole", writer)
	}
}

// If the exceptions don't fit in a message, its batches are cut before their open holes. A message
// that ends up empty must not use up the exchange's budget, or updates without holes would starve.
func TestCutBatchesDoNotUseBudget(t *testing.T) {
	t.Parallel()
	cfg := smallMessages
	cfg.Budget = 1 // enough for one write
	w := newWorld(t, 1, 1, cfg)
	n := w.nodes[0]
	w.mustWrite(n, "s", "k", "value")
	start := syn(1)
	start.Credit = 0
	inject(t, w, n, start)
	injectHoleAndExceptions(t, w, n, 40) // too late to be sent with the digest

	pull := func(r clock.Replica) engine.Output {
		m := newMessage(message.Pull, 1)
		m.Digest.Entries = []message.DigestEntry{entry(r, 0)}
		return inject(t, w, n, m)
	}
	if sendsUpdateOf(pull(writer), writer) {
		t.Fatal("an open hole was sent, although the exceptions don't fit")
	}
	if self := n.e.Self(); !sendsUpdateOf(pull(self), self) {
		t.Error("the node did not send its own write, although it has sent no other update")
	}
}

// After an unanswered exchange, a node sends its messages over the link in place of datagrams. If
// MaxStream is below MaxDatagram, a message that was sized for a datagram may be too long for the
// link, and must not be sent over it.
func TestLongDatagramStaysOffLink(t *testing.T) {
	t.Parallel()
	cfg := engine.Config{MaxUpdate: 300, MaxStream: 812, MaxDatagram: 1400}
	w := newWorld(t, 1, 1, cfg)
	n := w.nodes[0]
	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	n.e.StartExchange(w.now, "peer")
	n.e.StartExchange(w.now, "peer") // the first one was not answered
	n.e.SetLink(w.now, "peer", true)

	// The peer starts a datagram-only exchange, in which the node has many replicas to ask for.
	all := replicas(100)
	start := syn(1)
	start.Credit = message.CreditNarrow
	for _, r := range all {
		start.Digest.Entries = append(start.Digest.Entries, entry(r, 1))
	}
	inject(t, w, n, start)
	out := inject(t, w, n, fin(1, batch(all[0], updateOf(all[0], 1, "k"))))
	if len(out.Send) != 1 || out.Send[0].Message.Kind != message.Pull {
		t.Fatalf("sent %v, want one PULL", out.Send)
	}
	size := len(w.codec.Encode(out.Send[0].Message))
	if out.Send[0].Stream && size > cfg.MaxStream {
		t.Errorf("a PULL of %d bytes was sent on the stream channel, whose limit is %d", size, cfg.MaxStream)
	}
}
