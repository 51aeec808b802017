package engine_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// For any budget, an ACK carries as many updates as fit, in the configured order, and stays within
// the size limit (I11).
func TestBudgetIsFilled(t *testing.T) {
	t.Parallel()
	const limit = 4000
	w := newWorld(t, 11, 1, engine.Config{Order: engine.Span, MaxUpdate: 400, MaxStream: limit})
	n := w.nodes[0]
	var first []*model.Update // in the expected order
	for r := range 6 {        // each has a different number of versions, to avoid ties
		id := clock.Replica{Node: fmt.Sprint("writer", r), Epoch: 1}
		var us []*model.Update
		for v := range clock.Version(10 * (r + 1)) {
			u := updateOf(id, v+1, fmt.Sprintf("%d-%d", r, int(v)%(7+r))) // some are overwritten
			u.Value = make([]byte, v*37%150)
			us = append(us, u)
		}
		give(t, w, n, message(engine.Push, 1, batch(id, us...)))
		first = append(n.e.Retained(id), first...)
	}
	for budget := 1; budget < limit+200; budget += 1 + budget/50 {
		ask := syn(uint64(budget))
		ask.Credit = uint32(budget)
		out := give(t, w, n, ask)
		if len(out.Send) != 1 {
			t.Fatalf("budget %d: sent %v, want one ACK", budget, out.Send)
		}
		ack := out.Send[0].Message
		size := len(w.codec.Encode(ack))
		if size > limit || !out.Send[0].Stream && size > 1400 {
			t.Fatalf("budget %d: ACK of %d bytes (stream %t) exceeds its limit (I11)", budget, size, out.Send[0].Stream)
		}
		var got []*model.Update
		for _, b := range ack.Batches {
			got = append(got, b.Updates...)
		}
		if !slices.Equal(got, first[:len(got)]) {
			t.Fatalf("budget %d: the %d updates are not a prefix of the expected order", budget, len(got))
		}
		empty := *ack
		empty.Batches = nil
		used, room := size-w.codec.Size(&empty), min(budget, limit-w.codec.Size(&empty))
		if len(got) > 1 && used > room {
			t.Fatalf("budget %d: batches take %d bytes, want at most %d", budget, used, room)
		}
		const header = 40 // size of another batch's header
		if len(got) < len(first) && used+w.codec.UpdateSize(first[len(got)])+header <= room {
			t.Fatalf("budget %d: batches take only %d bytes, although the next update of %d bytes fits", budget, used, w.codec.UpdateSize(first[len(got)]))
		}
	}
}

// A hole is closed if its successor is in the same message or known to the receiver. Otherwise it
// is open (R3).
func TestClosedHoles(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	w.mustWrite(n, "s", "k", "1")
	w.mustWrite(n, "s", "k", "2")
	w.mustWrite(n, "s", "j", "3")
	w.mustWrite(n, "s", "k", "4")
	ask := func(exchange uint64, digest ...engine.DigestEntry) []engine.Batch {
		t.Helper()
		return ask(t, w, n, exchange, digest...).Batches
	}
	if b := ask(1); len(b) != 1 || !b[0].Closed || len(b[0].Updates) != 2 {
		t.Fatalf("own overwrites: %+v, want one batch with closed holes", b)
	}
	// Another replica overwrites j. The hole is closed by the batch with that update, or by the
	// receiver's digest.
	other := update(1, "j")
	other.Time = clock.TimestampOf(w.now.Add(time.Second))
	if _, err := n.e.Step(w.now, message(engine.Push, 1, engine.Batch{Replica: writer, Through: 1, Updates: []*model.Update{other}})); err != nil {
		t.Fatal(err)
	}
	for _, b := range ask(2) {
		if holes := int(b.Through-b.From) - len(b.Updates); holes > 0 && !b.Closed {
			t.Errorf("batch %+v is open, want closed: its successor is in the same message", b)
		}
	}
	if b := ask(3, engine.DigestEntry{Entry: clock.Entry{Replica: writer, Version: 1}}); len(b) != 1 || !b[0].Closed {
		t.Errorf("%+v, want a closed batch: the receiver knows the successor", b)
	}
}
