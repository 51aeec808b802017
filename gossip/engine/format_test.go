package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Only a SYN or an ACK shows which formats its sender reads. Other messages may use the oldest format
// in any release. A node that took their sender for an earlier release would let repairs ignore its
// accounted vector, and accept a value that it knows to be deleted.
func TestOldFormatAloneDoesNotMeanOldRelease(t *testing.T) {
	t.Parallel()
	for name, contact := range map[string]func(w *world, n, other *node){
		"ack request": func(w *world, _, other *node) { w.requestAcks(other, engine.All) },
		"answer to an ack request": func(w *world, n, other *node) {
			m := message(engine.Receipt, 0)
			m.From, m.To = other.e.Self(), n.e.Self().Epoch
			w.deliver(delivery{to: n.name, bytes: w.codec.Encode(m)})
		},
		"message for an earlier incarnation": func(w *world, n, other *node) {
			m := message(engine.Push, 1)
			m.From, m.To = other.e.Self(), n.e.Self().Epoch-1
			w.deliver(delivery{to: n.name, bytes: w.codec.Encode(m)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1, 2, collecting)
			w.skipChecks = true // the oracle does not know of the lost update
			n, peer := w.nodes[0], w.nodes[1]
			w.mustWrite(n, "s", "deleted", "")
			w.mustWrite(n, "s", "k", "v")
			w.converge(time.Minute)
			w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })

			other := w.add("other")
			w.mustWrite(other, "s", "other", "v")
			w.announce()
			n.e.SetFormat(other.name, engine.FormatJoin)
			w.connectOnly(n, other)
			contact(w, n, other)
			w.drain()
			if c, _ := n.e.Contact(other.name); c.Heard.IsZero() || !n.e.Upgraded() {
				t.Errorf("heard at %v, Upgraded = %t; want a time and true", c.Heard, n.e.Upgraded())
			}

			// To this node, an update that it has covered and no longer retains is deleted.
			n.e.Lose(n.models["s"].byKey["k"].Dot)
			w.connectOnly(n, peer)
			w.advance(10 * time.Second)
			if got := n.valueOf("k"); got != "" {
				t.Errorf("a repair brought back k = %q, which the accounted vector covers", got)
			}
		})
	}
}

// An exchange shows that a peer runs an earlier release, whatever membership has announced.
func TestExchangeRevealsOldRelease(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	w.cfg.Formats = int(engine.FormatJoin)
	old := w.add("old")
	w.announce()
	n.e.SetFormat(old.name, engine.FormatJoin)
	if w.advance(5 * time.Second); n.e.Upgraded() {
		t.Error("Upgraded = true after exchanges with a node that does not read FormatJoin")
	}
}
