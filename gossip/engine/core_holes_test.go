//go:build long

package engine_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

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
	ask := func(exchange uint64, digest ...message.DigestEntry) []message.Batch {
		t.Helper()
		return ackFor(t, w, n, exchange, digest...).Batches
	}
	if b := ask(1); len(b) != 1 || !b[0].Closed || len(b[0].Updates) != 2 {
		t.Fatalf("own overwrites: %+v, want one batch with closed holes", b)
	}
	// Another replica overwrites j. The hole is closed by the batch with that update, or by the
	// receiver's digest.
	other := update(1, "j")
	other.Time = clock.TimestampOf(w.now.Add(time.Second))
	if _, err := n.e.Step(w.now, newMessage(message.Push, 1, message.Batch{Replica: writer, Through: 1, Updates: []*model.Update{other}})); err != nil {
		t.Fatal(err)
	}
	for _, b := range ask(2) {
		if holes := int(b.Through-b.From) - len(b.Updates); holes > 0 && !b.Closed {
			t.Errorf("batch %+v is open, want closed: its successor is in the same message", b)
		}
	}
	if b := ask(3, entry(writer, 1)); len(b) != 1 || !b[0].Closed {
		t.Errorf("%+v, want a closed batch: the receiver knows the successor", b)
	}
}

// A closed hole leaves the node dirty if the batch with its successor was not applied.
func TestClosedHoleWithoutItsSuccessor(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	other := clock.Replica{Node: "other", Epoch: 1}
	successor := update(9, "k1")
	successor.Replica = other
	m := newMessage(message.Push, 1,
		message.Batch{Replica: writer, Through: 2, Closed: true, Updates: []*model.Update{update(2, "k2")}},
		message.Batch{Replica: other, From: 8, Through: 9, Updates: []*model.Update{successor}}) // a gap
	if _, err := n.e.Step(w.now, m); err != nil {
		t.Fatal(err)
	}
	if n.e.Clean() || n.e.Vector().Version(writer) != 2 {
		t.Fatalf("clean %t at %v; want dirty, with 2 applied", n.e.Clean(), n.e.Vector())
	}
}

// A closed hole is only valid together with its successor. If the successor's replica does not fit
// in the table, the hole is not applied, whether or not the sender's vector is known (R3, R4).
func TestClosedHoleWhoseSuccessorHasNoRoom(t *testing.T) {
	t.Parallel()
	for _, inExchange := range []bool{false, true} {
		w := newWorld(t, 1, 1, engine.Config{MaxReplicas: 3})
		n := w.nodes[0]
		r1, r2, r3 := clock.Replica{Node: "r1"}, clock.Replica{Node: "r2"}, clock.Replica{Node: "r3"}
		inject(t, w, n, newMessage(message.Push, 1, batch(r2, updateOf(r2, 1, "z"))))
		if inExchange {
			inject(t, w, n, syn(1, entry(r1, 2), entry(r2, 1), entry(r3, 9)))
		}
		hole := batch(r1, updateOf(r1, 2, "j")) // version 1 wrote k
		hole.Closed = true
		inject(t, w, n, fin(1, hole, batch(r3, updateOf(r3, 9, "k"))))
		if v := n.e.Vector(); n.e.Clean() && v.Version(r1) > 0 || v.Version(r3) > 0 {
			t.Errorf("in an exchange %t: clean %t at %v, want neither batch applied to a clean node", inExchange, n.e.Clean(), v)
		}
		if n.e.Stats().BatchesRefused == 0 {
			t.Errorf("in an exchange %t: BatchesRefused = 0, want more", inExchange)
		}
	}
}

// The successor of a closed hole may have been in an earlier message of the exchange that was lost.
// The next batch then leaves a gap, and the node is dirty until it has both.
func TestClosedHoleWhoseSuccessorWasLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	r1, r2 := clock.Replica{Node: "r1"}, clock.Replica{Node: "r2"}
	inject(t, w, n, syn(1, entry(r1, 2), entry(r2, 2)))
	hole, next := batch(r1, updateOf(r1, 2, "j")), message.Batch{Replica: r2, From: 1, Through: 2} // r2:1 overwrote r1's key, and r2:2 is a hole
	hole.Closed = true
	inject(t, w, n, fin(1, hole, next))
	if v := n.e.Vector(); v.Version(r1) != 2 || v.Version(r2) != 0 || n.e.Clean() {
		t.Fatalf("clean %t at %v, want dirty with only r1:2", n.e.Clean(), v)
	}
	inject(t, w, n, fin(1, batch(r2, updateOf(r2, 1, "k"), updateOf(r2, 2, "l"))))
	if !n.e.Clean() {
		t.Errorf("dirty at %v after all updates arrived, want clean", n.e.Vector())
	}
}

// This is the crash scenario of R4, based on the paper's Figure 1. Node b overwrites a key of a,
// and sends x a truncated delta that has neither a's update nor its successor. Then b dies, leaving
// x and a with equal vectors and different states. Classic Scuttlebutt never notices, but the
// engine converges.
func TestHolderOfSuccessorDies(t *testing.T) {
	t.Parallel()
	run := func(classic bool) (equal bool, ax, xx string) {
		w := newWorld(t, 1, 3, engine.Config{Budget: 1, Unsafe: engine.Unsafe{NoHorizon: classic}})
		w.skipChecks = classic
		a, b, x := w.nodes[0], w.nodes[1], w.nodes[2]
		w.mustWrite(a, "s", "k", "first")
		w.mustWrite(a, "s", "j", "other")
		w.cutAllBut(a, b)
		w.run(20 * time.Second)
		if !sameVector(b, a) {
			t.Fatalf("b's vector = %v, want a's, %v", b.e.Vector(), a.e.Vector())
		}
		w.mustWrite(b, "s", "k", "second")
		w.cutAllBut(b, x)
		for x.e.Vector().Len() == 0 {
			w.step()
		}
		if got := x.e.Vector().String(); got != a.e.Vector().String() {
			t.Fatalf("x got %v first, want all of a's: %v", got, a.e.Vector())
		}
		b.up = false
		w.queue = nil
		w.cut = nil
		w.announce()
		w.run(10 * time.Minute)
		if !classic && (!a.e.Clean() || !x.e.Clean()) {
			t.Errorf("after ten minutes: a clean %t, x clean %t; want both", a.e.Clean(), x.e.Clean())
		}
		return sameVector(a, x), a.valueOf("k"), x.valueOf("k")
	}
	if equal, a, x := run(true); !equal || a == x {
		t.Errorf("classic: vectors equal %t, a has %q, x has %q; want equal vectors and different values", equal, a, x)
	}
	if equal, a, x := run(false); !equal || a != x || a != "first" {
		t.Errorf("vectors equal %t, a has %q, x has %q; want equal vectors and the value that survived", equal, a, x)
	}
}

// This is a randomized version of TestHolderOfSuccessorDies, with small budgets, overwrites, and
// three of six nodes dying after the last write. The survivors must converge.
func TestSurvivorsAgree(t *testing.T) {
	t.Parallel()
	for seed := range randomSeeds {
		w := newWorld(t, seed, 6, engine.Config{Budget: 60, Interval: 100 * time.Millisecond})
		w.faults.delay = 30 * time.Millisecond
		for i := range 40 {
			w.mustWrite(w.nodes[w.rng.Intn(6)], "s", fmt.Sprint("k", w.rng.Intn(5)), fmt.Sprint(i))
			w.run(time.Duration(w.rng.Intn(20)) * time.Millisecond)
		}
		for _, i := range w.rng.Perm(6)[:3] {
			w.nodes[i].up = false
		}
		w.queue = nil
		w.announce()
		agree := func() bool {
			survivors := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !n.up })
			first := survivors[0]
			return !slices.ContainsFunc(survivors[1:], func(n *node) bool {
				return !sameVector(n, first) || !slices.Equal(n.e.Spaces(), first.e.Spaces())
			})
		}
		w.until(2*time.Minute, fmt.Sprintf("the survivors of seed %d agree", seed), agree)
		w.run(5 * time.Second)
		if !agree() {
			t.Errorf("seed %d: the survivors agreed, and no longer do", seed)
		}
	}
}

// If a dirty node's unsent exceptions leave no room for updates, it sends only the updates before
// its first hole. If its digest leaves no room, it sends none (R4).
func TestExceptionsBeforeUpdates(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, tinyMessages)
	n := w.nodes[0]
	self := n.e.Self()
	w.mustWrite(n, "s", "j", "before the hole")
	w.mustWrite(n, "s", "k", "overwritten")
	w.mustWrite(n, "s", "k", "behind the hole")
	asked := syn(7)
	asked.Credit = 0
	inject(t, w, n, asked)
	lost, found := clock.Replica{Node: "a", Epoch: 1}, clock.Replica{Node: "b", Epoch: 1}
	many := replicas(100)
	digest := []message.DigestEntry{entry(lost, 2)}
	for _, r := range many {
		digest = append(digest, entry(r, 9))
	}
	for _, m := range []*message.Message{syn(1, digest...), fin(1, batch(lost, updateOf(lost, 2, "i"))), newMessage(message.Push, 2, batch(found, updateOf(found, 1, "h")))} {
		m.From.Node = "dead"
		inject(t, w, n, m)
	}
	if n.e.Clean() {
		t.Fatal("the node is clean after an open hole, want dirty")
	}
	pull := func() *message.Message {
		m := newMessage(message.Pull, 7)
		m.Digest.Entries = []message.DigestEntry{entry(lost, 0), entry(found, 0), entry(self, 0)}
		out := inject(t, w, n, m)
		if len(out.Send) != 1 || out.Send[0].Message.Kind != message.Push {
			t.Fatalf("PULL was answered with %+v, want one PUSH", out.Send)
		}
		push := out.Send[0].Message
		if size := len(w.codec.Encode(push)); size > n.cfg.MaxStream {
			t.Errorf("PUSH has %d bytes, want at most %d (I11)", size, n.cfg.MaxStream)
		}
		return push
	}
	push := pull()
	if len(push.Exceptions) != 0 || len(push.Batches) != 2 {
		t.Fatalf("PUSH has %d exceptions and batches %+v, want no exceptions and 2 batches", len(push.Exceptions), push.Batches)
	}
	for _, b := range push.Batches {
		if b.From != 0 || b.Through != 1 || len(b.Updates) != 1 || b.Closed || b.Replica == lost {
			t.Errorf("got batch %+v, want only the update before the first hole", b)
		}
	}
	for i, r := range many { // change many entries of the vector as well
		inject(t, w, n, newMessage(message.Push, 3, batch(r, updateOf(r, 1, string(rune('A'+i))))))
	}
	if push := pull(); len(push.Batches) != 0 {
		t.Errorf("PUSH has batches %+v, want none, because the digest fills it", push.Batches)
	}
}

// Exceptions that fill whole messages are sent with the digest. The rest of the exchange carries
// only the exceptions that have changed since (R4).
func TestExceptionsAreSentOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, tinyMessages)
	n := w.nodes[0]
	w.mustWrite(n, "s", "k", "v")
	all := replicas(60)
	addExceptions := func(exchange uint64, hole clock.Replica, lost []clock.Replica, version clock.Version) {
		digest := []message.DigestEntry{entry(hole, 2)}
		for _, r := range lost {
			digest = append(digest, entry(r, version))
		}
		for _, m := range []*message.Message{syn(exchange, digest...), fin(exchange, batch(hole, updateOf(hole, 2, hole.Node)))} {
			m.From.Node = "dead"
			inject(t, w, n, m)
		}
	}
	addExceptions(1, clock.Replica{Node: "a", Epoch: 1}, all[:50], 9)
	asked := syn(7)
	asked.Credit = 0
	sent := map[clock.Replica]clock.Version{}
	for _, env := range inject(t, w, n, asked).Send {
		for _, x := range env.Message.Exceptions {
			sent[x.Replica] = x.Version
		}
	}
	if len(sent) != 50 || sent[all[0]] != 9 {
		t.Errorf("ACK has %d exceptions, the first at version %d; want 50 and 9", len(sent), sent[all[0]])
	}
	addExceptions(2, clock.Replica{Node: "b", Epoch: 1}, []clock.Replica{all[0], all[1], all[55]}, 10)
	pull := newMessage(message.Pull, 7)
	pull.Digest.Entries = []message.DigestEntry{entry(n.e.Self(), 0)}
	push := inject(t, w, n, pull).Send[0].Message
	want := []clock.Entry{{Replica: all[0], Version: 10}, {Replica: all[1], Version: 10}, {Replica: all[55], Version: 10}}
	if !slices.Equal(push.Exceptions, want) || len(push.Batches) != 1 {
		t.Errorf("PUSH has batches %+v and exceptions %v, want one batch and %v", push.Batches, push.Exceptions, want)
	}
}

// A dirty node whose exceptions leave no room for open holes still sends batches without holes
// (R4).
func TestManyExceptionsDoNotBlockUpdates(t *testing.T) {
	t.Parallel()
	w, x, p := newManyExceptionsWorld(t)
	w.mustWrite(x, "s", "k", "mine")
	w.until(10*time.Second, "p has x's write", func() bool { return p.models["s"].byKey["k"] != nil })
}

// A dirty node whose exceptions do not fit beside the largest update still sends its own updates,
// even those behind holes (R4).
func TestManyExceptionsAndAHole(t *testing.T) {
	t.Parallel()
	w, x, p := newManyExceptionsWorld(t)
	w.mustWrite(x, "s", "k", "one")
	w.mustWrite(x, "s", "k", "two")
	w.until(time.Minute, "p has x's write", func() bool { return p.models["s"].byKey["k"] != nil })
}

// newManyExceptionsWorld returns a dirty node x with more exceptions than fit in one message, and
// its empty peer p.
func newManyExceptionsWorld(t *testing.T) (w *world, x, p *node) {
	t.Helper()
	w = newWorld(t, 1, 2, smallMessages)
	x, p = w.nodes[0], w.nodes[1]
	first := clock.Replica{Node: "a", Epoch: 1}
	digest := []message.DigestEntry{entry(first, 2)}
	for i := range 100 {
		digest = append(digest, entry(clock.Replica{Node: fmt.Sprintf("r%04d", i), Epoch: 1_700_000_000_000}, 9))
	}
	for _, m := range []*message.Message{syn(7, digest...), fin(7, batch(first, updateOf(first, 2, "j")))} {
		m.From.Node = "dead"
		inject(t, w, x, m)
	}
	if x.e.Clean() {
		t.Fatal("the node is clean after an open hole, want dirty")
	}
	w.recordUpdate(updateOf(first, 2, "j"))
	return w, x, p
}
